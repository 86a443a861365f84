//! Lists all servers for the routes about access, and names them in JSON.

use crate::gateway::Answered;
use crate::gateway::driver::{ask_contact, run};
use crate::gateway::problem::problem;
use gtstore_admin::directory::{self, Directory, Listed};
use gtstore_admin::servers::{Endpoint, json_server};
use serde_json::{Map, Value};

/// Continues with all servers, of which at least one is a manager.
pub(super) fn ask_directory(then: impl FnOnce(Directory) -> Answered + Send + 'static) -> Answered {
    ask_contact(|_, contact| {
        run(directory::list(&contact), |directory| {
            if directory.managers.is_empty() {
                return Err(problem(503, "unavailable", "this manager knows of no group of managers yet"));
            }
            then(directory)
        })
    })
}

/// The JSON fields that name a server.
pub(super) fn json_listed(server: &Listed) -> Map<String, Value> {
    json_server(&Endpoint { server: server.at.server, addr: server.advertised_addr.clone() })
}

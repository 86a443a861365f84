//! Connects the gateway's routes about access to the door, and to the thread that hashes passwords.

use super::{Context, Output, Service};
use crate::gateway::{self, Chore};
use gtstore_cluster::access::{Caller, PasswordHash};
use gtstore_protocol::types::{ConnId, RequestId};
use std::sync::Arc;

impl Service {
    /// Answers the oldest [`Output::Hash`].
    pub fn hashed(&mut self, cx: &mut Context<'_>, hash: Option<PasswordHash>) {
        self.at_gateway(cx, gateway::Input::Hashed(hash));
    }

    pub(super) fn do_chore(&mut self, cx: &mut Context<'_>, chore: Chore) {
        match chore {
            Chore::OpenTicket(conn, id) => self.at_door(cx, |door, cx| door.open_ticket(cx, conn, id)),
            Chore::CloseTicket(id) => self.at_door(cx, |door, cx| door.close_ticket(cx, id)),
            Chore::Hash(password, salt) => cx.out.push(Output::Hash { password, salt }),
        }
    }

    /// Who has sent a request. The gateway asks in the name of its HTTP caller.
    pub(super) fn sender(&self, conn: ConnId, id: RequestId) -> Option<Arc<Caller>> {
        let gateway = self.gateway.as_ref().filter(|_| conn == gateway::OWN);
        gateway.and_then(|gateway| gateway.asker_of(id)?.1).or_else(|| self.door.caller(conn))
    }
}

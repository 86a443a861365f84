//! Redis commands that a manager relays to a node.

use super::*;
use gtstore_protocol::wire::relay::{Posted, Served};

pub(super) fn requests() -> Vec<(&'static str, RelayRequest)> {
    let posted = Posted { user: Some("ann".into()), keyspace: "carts".into(), body: "{}".into() };
    vec![("", RelayRequest::Redis(posted))]
}

pub(super) fn replies() -> Vec<(&'static str, RelayReply)> {
    vec![
        ("", RelayReply::Redis(Served::Json("{}".into()))),
        ("problem", RelayReply::Redis(Served::problem(409, "refused", "no"))),
    ]
}

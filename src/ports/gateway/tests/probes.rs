//! The responses of `/healthz` and `/readyz`.

use super::*;
use gtstore_access::admin::AccessReply;
use gtstore_protocol::wire::group::{GroupView, ManagerView};

pub(super) const CASES: &[Case] = &[
    ("get", "/healthz", "/healthz", "", ONE, 200),
    ("get", "/healthz", "/healthz?x", "", ONE, 400),
    ("get", "/readyz", "/readyz", "", ONE, 200),
    ("get", "/readyz", "/readyz?x", "", ONE, 400),
    ("get", "/readyz", "/readyz", "", Node::Waits, 503),
    ("get", "/readyz/drain", "/readyz/drain", "", ONE, 200),
    ("get", "/readyz/drain", "/readyz/drain?x", "", ONE, 400),
    ("get", "/readyz/drain", "/readyz/drain", "", Node::Waits, 503),
    ("get", "/readyz/group", "/readyz/group", "", Node::Manages(State::Acting), 200),
    ("get", "/readyz/group", "/readyz/group?x", "", Node::Manages(State::Acting), 400),
    ("get", "/readyz/group", "/readyz/group", "", ONE, 404),
    ("get", "/readyz/group", "/readyz/group", "", Node::Manages(State::Joining), 503),
];

/// A sole manager's view of its group.
pub(super) fn sole_manager(state: State) -> ClientReply {
    let own = ManagerView { addr: "m:1".to_owned(), id: DiskUuid(0), state, why: String::new() };
    AccessReply::Managers(GroupView { managers: vec![own], ..GroupView::default() }).message()
}

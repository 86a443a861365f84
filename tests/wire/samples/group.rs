//! What managers say to each other.

use super::*;
use gtstore_access::admin::AccessRequest;
use gtstore_access::{self as access, AccessList};
use gtstore_manager::group::messages::{Heartbeat, Packed, Relayed, Sender, Stance};
use gtstore_manager::group::record::{self, Ballot, Decree, Mark, Vote};
use std::sync::Arc;

pub(super) fn messages() -> Vec<(&'static str, GroupMessage)> {
    let (ballot, id) = (Ballot { round: 3, start: 4 }, RequestId(9));
    let mark = Mark { number: 7, promise: Ballot { round: 5, start: 6 }, voted: ballot };
    let decree = Arc::new(Decree {
        number: 8,
        after: 7,
        group: vec![record::Member { id: DiskUuid(1), addr: "m1:7400".to_owned() }],
        table: Arc::new(Table { level: Level::OLDEST, ..Table::new(ClusterId(2), 1, 1) }),
        list: Arc::new(AccessList::open()),
    });
    let sender = Some(Sender {
        user: Some(5),
        has_shown_password: false,
        peer: "[::1]:2".to_owned(),
        is_encrypted: true,
    });
    let request = Box::new(AccessRequest::SetManagers(vec!["m2:7400".to_owned()]));
    let judged_by = access::Version { era: 1, number: 2, author: 3 };
    vec![
        (
            "",
            GroupMessage::Heartbeat(Heartbeat {
                id: DiskUuid(1),
                start: 4,
                cluster_id: ClusterId(2),
                mark,
                stance: Stance::Acts,
            }),
        ),
        ("", GroupMessage::Decree(Arc::clone(&decree))),
        ("", GroupMessage::Vote(Vote { ballot, decree })),
        (
            "plain",
            GroupMessage::Relay {
                id,
                judged_by,
                request: Relayed::Plain(Packed::of(&ClientRequest::Status)),
            },
        ),
        ("access", GroupMessage::Relay { id, judged_by, request: Relayed::Access { request, sender } }),
        ("", GroupMessage::Reply { id, reply: Packed::of(&ClientReply::TableIsCurrent(Epoch(3))) }),
    ]
}

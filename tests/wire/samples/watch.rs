//! What a watching client and a node say to each other, and the polls between nodes.

use super::*;
use gtstore_protocol::client::Entry;
use gtstore_protocol::wire::peer::{Bookmark, Names, Poll, Since, Walk};
use gtstore_protocol::wire::watch::{Batch, Cause, Subject, WatchEvent, WatchFrom, WatchPosition, Watched};

const BOOKMARK: Bookmark = Bookmark { life: Incarnation(3), number: 4, log: 5 };

fn position() -> WatchPosition {
    WatchPosition::new("position".into())
}

pub(super) fn requests() -> Vec<(&'static str, WatchRequest)> {
    let next = |keys, from| WatchRequest::Next {
        subject: Subject { keyspace: "space".into(), keys },
        from,
        wait_ms: 7,
    };
    vec![
        ("present", next(Watched::prefix("pre"), WatchFrom::Present)),
        ("changes", next(Watched::key("key"), WatchFrom::Changes)),
        ("position", next(Watched::prefix(""), WatchFrom::Position(position()))),
        (
            "",
            WatchRequest::NextDigests {
                subject: Subject { keyspace: "space".into(), keys: Watched::prefix("") },
                from: WatchFrom::Changes,
                wait_ms: 7,
            },
        ),
        ("", WatchRequest::End),
    ]
}

pub(super) fn replies() -> Vec<(&'static str, WatchReply)> {
    let values =
        vec![Version { dot: dot(1, 2), stamp: Stamp(3), expiry: Some(WallMs(4)), value: "value".into() }];
    let events = vec![
        WatchEvent::Reset,
        WatchEvent::of_entry("put".into(), Entry { values, ..Entry::default() }),
        WatchEvent::of_entry("deleted".into(), Entry::default()),
        WatchEvent::of_collection("list".into(), "list", 5),
        WatchEvent::Synced,
    ];
    vec![
        ("empty", WatchReply::Batch(Batch::default())),
        (
            "digest",
            WatchReply::Batch(Batch {
                events: vec![WatchEvent::Digest { key: "key".into(), digest: 8 }],
                ..Batch::default()
            }),
        ),
        (
            "",
            WatchReply::Batch(Batch {
                events,
                position: Some(position()),
                lag_ms: Some(6),
                is_cut_off: true,
            }),
        ),
        ("", WatchReply::Unavailable("stopping".into())),
        ("", WatchReply::Refused { cause: Cause::Forbidden, text: "no right".into() }),
    ]
}

pub(super) fn polls() -> Vec<(&'static str, PeerRequest)> {
    let poll = |since| PeerRequest::Poll {
        ticket: RequestId(1),
        poll: Poll { keyspace: KeyspaceId(2), keys: Watched::prefix("pre"), since, wait_ms: 8 },
    };
    let walk =
        Walk { log: 6, sector: SectorId(7), is_valueless: true, after: Some("key".into()), then: BOOKMARK };
    vec![
        ("now", poll(Since::Now)),
        ("start", poll(Since::Start)),
        ("bookmark", poll(Since::Bookmark(BOOKMARK))),
        ("walk", poll(Since::Walk(walk))),
    ]
}

pub(super) fn names() -> Vec<(&'static str, PeerReply)> {
    let reply = |names| PeerReply::Cluster(ClusterReply::Names { ticket: RequestId(1), names });
    let page = Names::Page { keys: vec!["key".into()], next: Since::Bookmark(BOOKMARK), has_more: true };
    vec![("page", reply(page)), ("gap", reply(Names::Gap)), ("busy", reply(Names::Busy))]
}

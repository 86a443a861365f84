//! Samples of the history's message.

use gtstore_ports::history::entry::{
    Body, Entry, Event, HistoryMessage, Intent, Letter, Row, Source, Step, Tone,
};
use gtstore_protocol::types::{ClusterId, KeyspaceId, NodeId};
use gtstore_protocol::wire::StorageUse;

pub(super) fn messages() -> Vec<(&'static str, HistoryMessage)> {
    let event = Event::new("node", Tone::Bad, Some(NodeId(2)), "node 2 is down".to_owned());
    let row = |step, source| Entry::row((step, source), 60_000, 3, Row::of([1.5, 0.0]));
    let letter = Letter {
        cluster: ClusterId(7),
        from: NodeId(1),
        time: Some(61_000),
        unheard: 1,
        wanted: vec![NodeId(3)],
        usage: Some(StorageUse::default()),
        intents: vec![Intent { user: "ann".into(), action: "keyspace".into(), detail: "create a".into() }],
        entries: vec![
            Entry { at_ms: 5, weight: 1, body: Body::Event(Box::new(event)) },
            row(Step::Fine, Source::Cluster),
            row(Step::Fine, Source::Keyspace(KeyspaceId(1))),
            row(Step::Coarse, Source::Node(NodeId(1))),
        ],
    };
    vec![("", HistoryMessage::Letter(letter))]
}

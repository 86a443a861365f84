//! Questions about a server's activity.

use gtstore_protocol::certificate::Fingerprint;
use gtstore_protocol::types::NodeId;
use gtstore_protocol::wire::activity::*;
use gtstore_protocol::wire::operator::OperatorRequest;

pub(super) fn requests() -> Vec<(&'static str, OperatorRequest)> {
    let name = KeyName::new("carts", b"ann");
    let asks = [
        ("slow", Ask::Slow { by_duration: true, limit: 7 }),
        ("keys", Ask::Keys),
        ("follow", Ask::Follow { id: 9, prefix: name.clone() }),
        ("clients", Ask::Clients),
        ("disconnect", Ask::Disconnect { host: "::1".into(), protocol: Some(Protocol::Redis), user: None }),
        ("writes", Ask::Writes { id: Default::default(), keys: vec![name] }),
        ("backups", Ask::Backups),
        ("mirroring", Ask::Mirroring(Mirroring { lag_ms: Some(3), ..Mirroring::default() })),
        ("erasure", Ask::Erasure { id: 5, from: 6 }),
        ("open ticket", Ask::OpenTicket(ticket())),
        ("close ticket", Ask::CloseTicket(ticket().id)),
        ("find ticket", Ask::FindTicket(ticket().id)),
        ("access", Ask::Access(RelayedRequest { bytes: "GET".into() })),
        ("slow commands", Ask::SlowCommands { by_duration: true }),
        ("senders", Ask::Senders),
        ("sizes", Ask::Sizes { age_ms_max: 9 }),
        ("named slow", Ask::NamedSlow { by_duration: true, limit: 7 }),
        ("deleting", Ask::Deleting(KeyName::new("carts", b"ann:"))),
    ];
    asks.map(|(name, ask)| (name, OperatorRequest::Activity(Box::new(ask)))).into()
}

pub(super) fn replies() -> Vec<(&'static str, ActivityReply)> {
    let name = KeyName::new("carts", b"ann");
    let requests = vec![Timed { name: name.clone(), awaited: Awaited::Peer(NodeId(2)), ..Timed::default() }];
    let (hot, large) = (vec![HotKey { name: name.clone(), reads: 1, writes: 2 }], vec![(name, 3)]);
    let (running, mirrors) = (vec![RunningBackup::default()], vec![(Mirroring::default(), 4)]);
    let answers = [
        ("slow", Told::Slow { threshold_us: Some(5), requests: requests.clone() }),
        ("keys", Told::Keys { over_ms: 6, hot, measured: 7, is_complete: true, large }),
        ("followed", Told::Followed { is_partial: true, requests }),
        ("clients", Told::Clients { connections: 1, groups: vec![ClientGroup::default()] }),
        ("disconnected", Told::Disconnected(2)),
        (
            "writes",
            Told::Writes { succeeded: Some(true), known: vec![0], writes: vec![HeldWrite::default()] },
        ),
        ("backups", Told::Backups { last_age_ms: Some(8), running, mirrors }),
        ("noted", Told::Noted),
        ("erasure", Told::Erasure { report: Some("{}".into()) }),
        ("ticket closed", Told::TicketClosed),
        ("ticket", Told::Ticket(ticket())),
        ("access", Told::Access { status: 200, body: Some("{}".into()) }),
        (
            "slow commands",
            Told::SlowCommands(vec![SlowCommand { words: vec!["GET".into()], ..Default::default() }]),
        ),
        ("senders", Told::Senders { over_ms: 1, senders: vec![Sender::default()] }),
        (
            "sizes",
            Told::Sizes { measured: 2, is_complete: true, largest: vec![(KeyName::new("a", b"b"), 3)] },
        ),
        (
            "named slow",
            Told::NamedSlow {
                threshold_us: Some(5),
                requests: vec![SlowRequest { client: "worker".into(), ..Default::default() }],
            },
        ),
    ];
    answers.map(|(name, told)| (name, ActivityReply::Told(told))).into()
}

fn ticket() -> SharedTicket {
    let id = TicketId { issuer: 1, digest: Fingerprint([2; 32]) };
    SharedTicket { id, user: 3, salt: 5, left_ms: 4, sealed: "sealed".into() }
}

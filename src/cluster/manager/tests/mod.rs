//! Unit tests of the manager, which feed it one input at a time.

mod bench;
mod changes;
mod durability;
mod eviction;
mod flush;
mod invariants;
mod joins;
mod keyspaces;
mod leaders;
mod losses;
mod machines;
mod resize;
mod rivals;
mod room;
mod signing;

use super::keyspaces::KEYSPACE_WAIT_MS;
use super::*;
use crate::limits::{MEMBERS_AWAITED_MS, REPORT_STALE_MS};
use gtstore_engine::testing::SimDisk;
use gtstore_protocol::ring::{Keyspace, KeyspaceSettings, Member};
use gtstore_protocol::types::{DiskUuid, Incarnation, WallMs};
use gtstore_protocol::wire::Vitals;
use gtstore_protocol::wire::client::ClientRequest;
use gtstore_protocol::wire::client::Objection;
use gtstore_protocol::wire::manager::NodeToManager;

fn told_epoch(manager: &mut Manager, known: Epoch) -> Option<Epoch> {
    let mut out = Vec::new();
    let message = ClientRequest::Table { known };
    manager.handle(NOW, Input::Client { conn: ConnId(9), request: RequestId(1), message }, &mut out);
    out.into_iter().find_map(|output| {
        let Output::Reply { message: ClientReply::Table(bytes), .. } = output else { return None };
        Some(decode_table(bytes).unwrap().epoch)
    })
}

const NOW: Now = Now { mono: Instant(0), wall: WallMs(0) };

/// Options for a cluster with one copy and one sector.
fn options() -> Options {
    Options {
        n: Some(1),
        sectors: Some(1),
        profile: None,
        members_min: None,
        evict_after_ms: None,
        evicts_single_copies: false,
        fresh_cluster: ClusterId(7),
        planted: Planted::default(),
    }
}

/// The join of a node that has never been a member.
fn newcomer() -> Join {
    Join {
        node: NodeId(0),
        disk_uuid: DiskUuid(1),
        incarnation: Incarnation(1),
        starts: 1,
        addr: "node1".to_owned(),
        client_addr: None,
        zone: String::new(),
        weight: 100,
        epoch: Epoch(0),
        manual: false,
    }
}

#[test]
fn what_is_said_of_a_cluster_makes_a_new_one_and_must_be_so_of_an_existing_one() {
    let mut disk = SimDisk::default();
    let made = Options { n: Some(2), sectors: Some(8), profile: Some(Profile::Gtstore), ..options() };
    let manager = Manager::open(&mut disk, made.clone()).unwrap();
    let table = manager.table();
    assert_eq!((table.n, table.sectors.len(), table.profile), (2, 8, Profile::Gtstore));
    let unsaid = Options { n: None, sectors: None, profile: None, ..options() };
    for fine in [made, unsaid.clone()] {
        assert_eq!(Manager::open(&mut disk, fine).unwrap().table().profile, Profile::Gtstore);
    }
    for (wrong, said, is) in [
        (Options { n: Some(3), ..unsaid.clone() }, "--rep 3", "--rep 2"),
        (Options { sectors: Some(16), ..unsaid.clone() }, "--sectors 16", "--sectors 8"),
        (
            Options { profile: Some(Profile::Default), ..unsaid.clone() },
            "--profile default",
            "--profile gtstore",
        ),
    ] {
        let text = Manager::open(&mut disk, wrong).unwrap_err();
        assert!(text.contains(said) && text.contains(is), "{text}");
    }
    let table = Manager::open(&mut SimDisk::default(), unsaid).unwrap().table().clone();
    assert_eq!((table.n, table.sectors.len(), table.profile), (3, 1024, Profile::Default));
}

#[test]
fn while_a_table_is_being_stored_the_one_before_it_is_told() {
    let options = options();
    let mut manager = Manager::open(&mut SimDisk::default(), options).unwrap();
    assert_eq!(told_epoch(&mut manager, Epoch(0)), Some(Epoch(1)));

    let join = Join {
        node: NodeId(0),
        disk_uuid: DiskUuid(1),
        incarnation: Incarnation(1),
        starts: 1,
        addr: "a:1".to_owned(),
        client_addr: None,
        zone: String::new(),
        weight: 100,
        epoch: Epoch(0),
        manual: false,
    };
    let mut out = Vec::new();
    manager.handle(NOW, Input::Node { conn: ConnId(1), message: NodeToManager::Join(join) }, &mut out);
    assert!(matches!(out[..], [Output::Disk(DiskRequest::Replace { .. })]), "{out:?}");
    assert_eq!(told_epoch(&mut manager, Epoch(0)), Some(Epoch(1)));
    assert_eq!(told_epoch(&mut manager, Epoch(1)), None);

    manager.handle(NOW, Input::Disk(DiskEvent::Synced(Ticket(1))), &mut Vec::new());
    assert_eq!(told_epoch(&mut manager, Epoch(1)), Some(Epoch(2)));
}

#[test]
fn a_keyspace_that_is_there_already_is_answered_at_once() {
    let options = Options {
        n: Some(1),
        sectors: Some(1),
        profile: None,
        members_min: None,
        evict_after_ms: None,
        evicts_single_copies: false,
        fresh_cluster: ClusterId(7),
        planted: Planted::NONE,
    };
    let mut manager = Manager::open(&mut SimDisk::default(), options).unwrap();
    let mut tell = |at_ms: u64, input| {
        let mut out = Vec::new();
        manager.handle(Now { mono: Instant(at_ms * 1000), wall: WallMs(at_ms) }, input, &mut out);
        manager.check_invariants().unwrap();
        out
    };
    tell(0, Input::Node { conn: ConnId(1), message: NodeToManager::Join(newcomer()) });
    tell(1, Input::Disk(DiskEvent::Synced(Ticket(1))));
    // Let the first placement of sectors finish, so that nothing else causes a new table.
    tell(500, Input::Tick);
    tell(501, Input::Disk(DiskEvent::Synced(Ticket(2))));
    let vitals = Vitals { epoch: Epoch(3), ..Vitals::default() };
    let message = NodeToManager::Report { vitals, silent: Vec::new() };
    tell(502, Input::Node { conn: ConnId(1), message });
    let message = ClientRequest::CreateKeyspace {
        name: Keyspace::DEFAULT.to_owned(),
        settings: KeyspaceSettings::majority(1),
    };
    let out = tell(1000, Input::Client { conn: ConnId(2), request: RequestId(1), message });
    let [Output::Reply { message: ClientReply::KeyspaceCreated(KeyspaceId(0)), .. }] = out[..] else {
        panic!("{out:?}")
    };
}

#[test]
fn while_a_member_holds_a_newer_table_no_other_connection_that_ends_makes_the_manager_write_one() {
    let options = options();
    let mut manager = Manager::open(&mut SimDisk::default(), options).unwrap();
    let mut tell = |input| {
        let mut out = Vec::new();
        manager.handle(Now { mono: Instant(1_000_000), wall: WallMs(1_000) }, input, &mut out);
        manager.check_invariants().unwrap();
        out
    };
    let join = Join {
        node: NodeId(1),
        disk_uuid: DiskUuid(1),
        incarnation: Incarnation(1),
        starts: 1,
        addr: "node1".to_owned(),
        client_addr: None,
        zone: String::new(),
        weight: 100,
        epoch: Epoch(9),
        manual: false,
    };
    let newcomer = Join { node: NodeId(0), disk_uuid: DiskUuid(2), epoch: Epoch(0), ..join.clone() };
    tell(Input::Node { conn: ConnId(1), message: NodeToManager::Join(join) });
    tell(Input::Node { conn: ConnId(2), message: NodeToManager::Join(newcomer) });
    let out = tell(Input::Gone { conn: ConnId(3) });
    assert!(!out.iter().any(|output| matches!(output, Output::Disk(_))), "{out:?}");
    // The node with the newer table disconnects, perhaps for good.
    let out = tell(Input::Gone { conn: ConnId(1) });
    assert!(out.iter().any(|output| matches!(output, Output::Disk(_))), "{out:?}");
}

#[test]
fn what_waits_for_a_disk_that_stores_nothing_is_capped_and_ends_with_its_asker() {
    let mut manager = Manager::open(&mut SimDisk::default(), options()).unwrap();
    let mut tell = |at_ms: u64, input| {
        let mut out = Vec::new();
        manager.handle(Now { mono: Instant(at_ms * 1000), wall: WallMs(at_ms) }, input, &mut out);
        manager.check_invariants().unwrap();
        out
    };
    let make = |conn, name: &str| {
        let settings = KeyspaceSettings::majority(1);
        let message = ClientRequest::CreateKeyspace { name: name.to_owned(), settings };
        Input::Client { conn: ConnId(conn), request: RequestId(1), message }
    };
    let cancel = |conn| {
        let message = ClientRequest::Cluster(ClusterCommand::Cancel);
        Input::Client { conn: ConnId(conn), request: RequestId(1), message }
    };
    assert!(matches!(tell(0, make(1, "first"))[..], [Output::Disk(_)]));
    // The disk hangs from here on.
    assert_eq!(tell(0, make(2, "gone")), []);
    assert_eq!(tell(0, cancel(2)), []);
    assert_eq!(tell(0, make(3, "late")), []);
    assert_eq!(tell(0, cancel(3)), []);
    assert_eq!(tell(0, Input::Gone { conn: ConnId(2) }), []);
    let now_ms = u64::from(REQUEST_TTL_MS_MAX) + 1;
    (2..QUEUED_CHANGES_MAX).for_each(|_| assert_eq!(tell(now_ms, make(4, "patient")), []));
    for full in [make(5, "more"), cancel(5)] {
        let out = tell(now_ms, full);
        assert!(matches!(out[..], [Output::Reply { message: ClientReply::Error(_), .. }]), "{out:?}");
    }

    tell(now_ms, Input::Disk(DiskEvent::Synced(Ticket(1))));
    let out = tell(now_ms + EPOCH_GAP_MS, Input::Disk(DiskEvent::Synced(Ticket(2))));
    let is_refused = |output: &&Output| match output {
        Output::Reply { conn: ConnId(3), message: ClientReply::Error(text), .. } => text == TOO_LATE,
        _ => false,
    };
    assert_eq!(out.iter().filter(is_refused).count(), 2, "{out:?}");
    let names: Vec<_> = manager.table().keyspaces.values().map(|keyspace| keyspace.name.as_str()).collect();
    assert_eq!(names, ["default", "first", "patient"]);
}

#[test]
fn a_keyspace_is_not_said_to_be_made_before_it_is_stored_however_long_that_takes() {
    let mut manager = Manager::open(&mut SimDisk::default(), options()).unwrap();
    let mut tell = |at_ms: u64, input| {
        let mut out = Vec::new();
        manager.handle(Now { mono: Instant(at_ms * 1000), wall: WallMs(at_ms) }, input, &mut out);
        manager.check_invariants().unwrap();
        (out, manager.deadline())
    };
    let message =
        ClientRequest::CreateKeyspace { name: "carts".to_owned(), settings: KeyspaceSettings::majority(1) };
    let (out, _) = tell(0, Input::Client { conn: ConnId(2), request: RequestId(1), message });
    assert!(matches!(out[..], [Output::Disk(_)]), "{out:?}");
    let (out, deadline) = tell(10 * KEYSPACE_WAIT_MS, Input::Tick);
    assert!(
        out.is_empty() && deadline.is_none_or(|at| at > Instant(10 * KEYSPACE_WAIT_MS * 1000)),
        "{out:?}"
    );
    let (out, _) = tell(20 * KEYSPACE_WAIT_MS, Input::Disk(DiskEvent::Synced(Ticket(1))));
    assert!(matches!(out[..], [Output::Reply { message: ClientReply::KeyspaceCreated(_), .. }]), "{out:?}");
}

/// A manager restarted with a table of three members.
struct Restarted {
    manager: Manager,
    table: Table,
}

impl Restarted {
    fn new() -> Self {
        Self::with(Planted::NONE)
    }

    fn with(planted: Planted) -> Self {
        let mut table = options().new_cluster();
        table.epoch = Epoch(50);
        for id in 1..=3u32 {
            let member = Member {
                addr: format!("node{id}"),
                disk_uuid: DiskUuid(id.into()),
                zone: String::new(),
                weight: 100,
                state: MemberState::Normal,
            };
            table.members.insert(NodeId(id), member);
        }
        table.next_node = NodeId(4);
        table.sectors[0].slots = vec![gtstore_protocol::ring::Slot::Settled(NodeId(1))];
        let mut disk = SimDisk::default();
        replace(&mut disk, FileName::Table, &encode_table(&table)).unwrap();
        Self { manager: Manager::open(&mut disk, Options { planted, ..options() }).unwrap(), table }
    }

    fn tell(&mut self, at_ms: u64, input: Input) -> Vec<Output> {
        let mut out = Vec::new();
        self.manager.handle(Now { mono: Instant(at_ms * 1000), wall: WallMs(at_ms) }, input, &mut out);
        // A planted bug may break an invariant. Its test goes on, to show what the nodes would see.
        if self.manager.planted == Planted::NONE {
            self.manager.check_invariants().unwrap();
        }
        out
    }

    fn make(&mut self, at_ms: u64, name: &str) -> Vec<Output> {
        let settings = KeyspaceSettings::majority(1);
        let message = ClientRequest::CreateKeyspace { name: name.to_owned(), settings };
        self.tell(at_ms, Input::Client { conn: ConnId(9), request: RequestId(1), message })
    }

    fn join(&mut self, at_ms: u64, node: u32, epoch: Epoch) -> Vec<Output> {
        let join = Join {
            node: NodeId(node),
            disk_uuid: DiskUuid(node.into()),
            incarnation: Incarnation(1),
            starts: 1,
            addr: format!("node{node}"),
            client_addr: None,
            zone: String::new(),
            weight: 100,
            epoch,
            manual: false,
        };
        self.tell(at_ms, Input::Node { conn: ConnId(node.into()), message: NodeToManager::Join(join) })
    }

    fn offer(&mut self, at_ms: u64, table: &Table) -> Vec<Output> {
        let message = NodeToManager::Table(encode_table(table));
        self.tell(at_ms, Input::Node { conn: ConnId(2), message })
    }

    /// The keyspaces of the latest table, durable or not.
    fn keyspaces(&self) -> Vec<&str> {
        self.manager.table().keyspaces.values().map(|keyspace| keyspace.name.as_str()).collect()
    }
}

/// The table with one keyspace more, at a later epoch.
fn later(table: &Table, epoch: u64, name: &str) -> Table {
    let mut later = Table { epoch: Epoch(epoch), ..table.clone() };
    later.create_keyspace(name, KeyspaceSettings::majority(1)).unwrap();
    later
}

#[test]
fn a_manager_started_from_an_old_copy_makes_nothing_before_it_has_what_most_members_know() {
    let mut restarted = Restarted::new();
    assert_eq!(restarted.make(0, "orders"), []);
    assert_eq!(restarted.join(100, 1, Epoch(50)), [], "one of three may be behind, too");
    let out = restarted.join(200, 2, Epoch(51));
    assert!(matches!(out[..], [Output::Node { message: ManagerToNode::OfferTable, .. }]), "{out:?}");
    let carts = later(&restarted.table, 51, "carts");
    restarted.offer(300, &carts);
    restarted.tell(400, Input::Disk(DiskEvent::Synced(Ticket(1))));
    restarted.tell(300 + EPOCH_GAP_MS, Input::Tick);
    assert_eq!(restarted.keyspaces(), ["default", "carts", "orders"]);

    // A node offers a conflicting table, made by another manager that also started from an old copy and did not wait
    // for the nodes. It must not be adopted.
    let orders = later(&restarted.table, 90, "orders");
    restarted.tell(600, Input::Disk(DiskEvent::Synced(Ticket(2))));
    restarted.offer(700, &orders);
    assert_eq!(restarted.keyspaces(), ["default", "carts", "orders"]);
}

#[test]
fn a_power_cut_takes_back_no_table_that_a_node_has_been_sent() {
    for (planted, epoch) in [(Planted::NONE, 50), (Planted::one(Mutant::TellBeforeDurable), 51)] {
        let mut restarted = Restarted::with(planted);
        let mut out = Vec::from_iter((1..=3).flat_map(|node| restarted.join(0, node, Epoch(50))));
        out.extend(restarted.tell(EPOCH_GAP_MS, Input::Tick));
        // The table of epoch 51 never reaches the disk. After a power loss the manager would make a different table 51,
        // so this one must not be sent to any node.
        out.extend(restarted.make(2 * EPOCH_GAP_MS, "carts"));
        assert_eq!(restarted.manager.table().epoch, Epoch(51));
        assert!(out.iter().any(|output| matches!(output, Output::Disk(_))));
        let sent = out.into_iter().filter_map(|output| match output {
            Output::Node { message: ManagerToNode::Table(bytes), .. } => {
                Some(decode_table(bytes).unwrap().epoch)
            }
            Output::Node { message: ManagerToNode::Changes(changes), .. } => Some(changes.epoch),
            _ => None,
        });
        assert_eq!(sent.max(), Some(Epoch(epoch)));
    }
}

#[test]
fn a_manager_whose_members_are_dead_is_of_use_after_a_while() {
    for (come, wait_ms) in [(0, MEMBERS_AWAITED_MS), (1, 2 * REPORT_STALE_MS)] {
        let mut restarted = Restarted::new();
        restarted.tell(0, Input::Tick);
        (1..=come).for_each(|node| assert_eq!(restarted.join(0, node, Epoch(50)), []));
        assert_eq!(restarted.make(500, "patient"), []);
        assert_eq!(restarted.manager.deadline(), Some(Instant(wait_ms * 1000)));
        let out = restarted.make(wait_ms - 1, "early");
        let [Output::Reply { message: ClientReply::Error(text), .. }] = &out[..] else { panic!("{out:?}") };
        assert_eq!(Objection::read(text), Objection::NotYet, "{text}");
        let out = restarted.make(wait_ms - 1, "default");
        assert!(
            matches!(out[..], [Output::Reply { message: ClientReply::KeyspaceCreated(_), .. }]),
            "{out:?}"
        );
        restarted.tell(wait_ms, Input::Tick);
        assert_eq!(restarted.keyspaces(), ["default", "patient"]);
    }
}

#[test]
fn a_node_that_connects_is_let_in_though_the_table_of_that_moment_is_dropped() {
    let mut manager = Manager::open(&mut SimDisk::default(), options()).unwrap();
    let tell = |manager: &mut Manager, at_ms: u64, input| {
        let mut out = Vec::new();
        manager.handle(Now { mono: Instant(at_ms * 1000), wall: WallMs(at_ms) }, input, &mut out);
        manager.check_invariants().unwrap();
        out
    };
    let join = |conn| Input::Node { conn: ConnId(conn), message: NodeToManager::Join(newcomer()) };
    tell(&mut manager, 0, join(1));
    tell(&mut manager, 1, Input::Disk(DiskEvent::Synced(Ticket(1))));
    // With this epoch, no later table that assigns the sector passes validation.
    manager.table.sectors[0].conf_epoch = Epoch(99);
    assert_eq!(tell(&mut manager, PLAN_SETTLE_MS, join(2)), []);
    let out = tell(&mut manager, PLAN_SETTLE_MS + EPOCH_GAP_MS, Input::Tick);
    let is_let_in = |output: &Output| {
        matches!(output, Output::Node { conn: ConnId(2), message: ManagerToNode::Joined { .. } })
    };
    assert!(out.iter().any(is_let_in), "{out:?}");
}

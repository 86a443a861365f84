//! Tests of history recorders on a simulated network. Server 0 is the manager, and node N has connection N.

use super::entry::{Body, Event, Tone};
use super::figures::REQUESTS;
use super::limits::{EVENTS_KEPT, RETURN_EVENTS_BURST, RETURN_EVENTS_EVERY_MS};
use super::*;
use crate::auth::native;
use gtstore_protocol::mutant::Planted;
use gtstore_protocol::ring::{Durability, Edit, KeyspaceSettings, LostCopies, LostPops, Member, MemberState};
use gtstore_protocol::types::{DiskUuid, WallMs};
use gtstore_protocol::wire::client::{ClientRequest, Request};

const CLUSTER: ClusterId = ClusterId(7);
const START_MS: u64 = 1_800_000_000_000;

struct World {
    servers: Vec<Recorder>,
    table: Table,
    now: Now,
    has_manager: bool,
    /// The master that each node names for the first strong keyspace.
    masters: BTreeMap<usize, u32>,
    /// Entries that node 1 was sent.
    received: usize,
}

fn recorder() -> Recorder {
    let store = SharedStore::default();
    store.lock().is_loaded = true;
    Recorder::new(CLUSTER, store, "m:1", Instant(0))
}

impl World {
    fn new(nodes: u32) -> Self {
        let (mut table, (addr, zone)) = (Table::new(CLUSTER, 1, 1), Default::default());
        let member = Member { addr, zone, disk_uuid: DiskUuid(1), weight: 100, state: MemberState::Normal };
        table.members = (1..=nodes).map(|id| (NodeId(id), member.clone())).collect();
        let now = Now { mono: Instant(0), wall: WallMs(START_MS) };
        Self {
            servers: (0..=nodes).map(|_| recorder()).collect(),
            table,
            now,
            has_manager: true,
            masters: BTreeMap::new(),
            received: 0,
        }
    }

    /// Each node serves 30 requests a second. The clock of node 2 is a day ahead.
    fn run(&mut self, seconds: u64) {
        for at in (0..seconds).flat_map({
            let count = self.servers.len();
            move |_| 0..count
        }) {
            if at == 0 {
                self.now = Now { mono: self.now.mono.after_ms(1000), wall: WallMs(self.now.wall.0 + 1000) };
            }
            let clock =
                |at| Now { wall: WallMs(self.now.wall.0 + if at == 2 { 86_400_000 } else { 0 }), ..self.now };
            let (server, node, conn) = (&mut self.servers[at], NodeId(at as u32), ConnId(at as u64));
            let time = server.store.lock().time(clock(at));
            if at > 0 && time % 5000 == 0 {
                server.keep_row(
                    &mut server.store.clone().lock(),
                    time,
                    (Source::Node(node), time),
                    Row::of([30.0]),
                );
            }
            let (post, managers) =
                if at == 0 { (Post::Acting, vec![]) } else { (Post::Node(node), vec![conn]) };
            server.look(
                clock(at),
                ServerState {
                    post,
                    table: &self.table,
                    status: None,
                    managers,
                    losses: Default::default(),
                    masters: Vec::from_iter(
                        self.masters.get(&at).map(|&id| (KeyspaceId::FIRST_STRONG, NodeId(id))),
                    ),
                },
            );
            for (conn, HistoryMessage::Letter(letter)) in server.letters(clock(at), |_| self.has_manager) {
                let to = if at == 0 { conn.0 as usize } else { 0 };
                self.received += if to == 1 { letter.entries.len() } else { 0 };
                self.servers[to].hear(clock(to), conn, HistoryMessage::Letter(letter));
            }
        }
    }

    fn requests(&self, at: usize, step: Step, source: Source) -> Vec<f32> {
        let store = self.servers[at].store.lock();
        store.rows(Track::Series(step, source), 0..=u64::MAX).filter_map(|row| row.1.get(REQUESTS)).collect()
    }

    /// The events of a kind that the manager has, oldest first.
    fn events(&self, kind: &str) -> Vec<Event> {
        let store = self.servers[0].store.lock();
        let of_kind = store.events(0..=u64::MAX).filter(|(_, event)| event.kind == kind);
        Vec::from_iter(of_kind.map(|(_, event)| event.clone())).into_iter().rev().collect()
    }

    fn return_elements(&mut self, keyspace: &str, elements: u64) {
        self.servers[1].note_returned([(keyspace.to_owned(), elements)].into());
    }

    fn intend(&mut self, user: &str, detail: &str) {
        let intent = Intent { user: user.into(), action: "keyspace".into(), detail: detail.into() };
        self.servers[1].intend(self.now.mono, intent);
    }
}

fn event(at_ms: u64) -> Entry {
    Entry {
        at_ms,
        weight: 1,
        body: Body::Event(Box::new(Event::new("node", Tone::Bad, None, "down".into()))),
    }
}

#[test]
fn a_manager_without_files_gets_the_past_from_the_nodes_and_fills_its_own_outage() {
    let mut world = World::new(4);
    world.run(70);
    world.has_manager = false;
    world.run(100);
    (world.servers[0], world.has_manager) = (recorder(), true);
    world.servers.iter_mut().for_each(|server| server.links.clear());
    world.run(14);
    for at in 0..=4 {
        assert_eq!(world.requests(at, Step::Fine, Source::Cluster), [120.0; 36]);
        assert_eq!(world.requests(at, Step::Coarse, Source::Cluster), [120.0; 3]);
    }
}

#[test]
fn one_of_a_hundred_nodes_gets_one_row_a_step_and_those_of_another_node_on_demand() {
    let mut world = World::new(100);
    world.run(33);
    world.received = 0;
    world.run(20);
    assert_eq!((world.received, world.requests(1, Step::Fine, Source::Cluster)), (4, vec![3000.0; 10]));
    assert!(world.requests(1, Step::Fine, Source::Node(NodeId(77))).is_empty());
    world.servers[1].store.lock().want(NodeId(77));
    world.run(2);
    assert_eq!(world.requests(1, Step::Fine, Source::Node(NodeId(77))), [30.0; 10]);
}

#[test]
fn a_change_names_its_user_only_if_no_other_has_asked_for_it() {
    let mut world = World::new(1);
    for (old, new, bobs, user) in
        [("default", "a", "rename default2 to x", "ann"), ("a", "b", "rename a to b", "")]
    {
        world.run(3);
        world.intend("ann", &format!("rename {old} to {new}"));
        world.intend("bob", bobs);
        world.table.keyspaces.values_mut().for_each(|keyspace| keyspace.name = new.to_owned());
        world.table.epoch.0 += 1;
        world.run(3);
        let store = world.servers[1].store.lock();
        let (_, last) = store.events(0..=u64::MAX).next().unwrap();
        assert_eq!((&*last.user, &last.deed), (user, &format!("renamed keyspace {old} to {new}")));
    }
}

#[test]
fn a_loss_that_is_accepted_before_the_history_has_seen_it_is_two_events() {
    let mut world = World::new(1);
    let id = world.table.create_keyspace("bank", KeyspaceSettings::strong(1, Durability::Sync)).unwrap();
    world.run(3);
    world.table.epoch.0 += 1;
    world.table.record_loss(id, &LostCopies::default(), Planted::NONE);
    world.table.edit_keyspace(id, &Edit::AcceptLoss(world.table.epoch)).unwrap();
    world.run(9);
    let store = world.servers[1].store.lock();
    let losses = store.events(0..=u64::MAX).filter(|(_, event)| event.kind == "loss");
    let mut texts = Vec::from_iter(losses.map(|(_, event)| event.text.as_str()));
    texts.sort_unstable();
    let lost = "keyspace bank may have lost writes, and refuses the affected keys";
    assert_eq!(texts, [lost, "the loss in keyspace bank was accepted"]);
}

#[test]
fn returned_elements_are_an_event_at_once_and_those_that_follow_share_one() {
    let mut world = World::new(1);
    world.return_elements("redis-0", 1);
    world.run(2);
    assert_eq!(world.events("pops").len(), 1);
    for keyspace in ["redis-0", "jobs", "redis-0"] {
        world.return_elements(keyspace, 3);
        world.run(1);
    }
    world.run(60);
    let told = Vec::from_iter(world.events("pops").into_iter().map(|event| [event.text, event.cause]));
    let first = "1 popped element was returned to redis-0, because its client may not have got it";
    let second =
        "9 popped elements were returned to 2 keyspaces, because their clients may not have got them";
    assert_eq!(told, [[first, ""], [second, "3 to jobs, 6 to redis-0"]]);
}

#[test]
fn a_steady_flow_of_returned_elements_makes_few_events_which_count_them_all() {
    let (mut world, seconds) = (World::new(1), RETURN_EVENTS_EVERY_MS / 1000);
    for _ in 0..seconds {
        world.return_elements("redis-0", 1);
        world.run(1);
    }
    world.run(10);
    let count = |event: &Event| event.text.split(' ').next().unwrap().parse::<u64>().unwrap();
    let counts = Vec::from_iter(world.events("pops").iter().map(count));
    assert_eq!((counts.len() as u64, counts.iter().sum()), (RETURN_EVENTS_BURST + 1, seconds));
}

#[test]
fn a_change_of_what_becomes_of_lost_pops_is_an_event() {
    let mut world = World::new(1);
    let id = world.table.create_keyspace("jobs", KeyspaceSettings::strong(1, Durability::Os)).unwrap();
    world.run(3);
    world.table.epoch.0 += 1;
    world.table.edit_keyspace(id, &Edit::LostPops(LostPops::Drop)).unwrap();
    world.run(3);
    assert!(world.events("keyspace").last().unwrap().cause.ends_with("drops lost pops"));
}

#[test]
fn each_partition_and_each_healing_is_one_event() {
    let mut world = World::new(1);
    world.run(3);
    let (partition, healing) = ([Some(2), Some(1), None], [None; 3]);
    for peers in [partition, partition, healing, partition] {
        for peer in peers {
            let request = ClientRequest::Faults { drop_from: Vec::from_iter(peer.map(NodeId)) };
            let (action, detail) = native::change(&Request::at_manager(&request), None).unwrap();
            let intent = Intent { user: "ann".into(), action: action.into(), detail };
            world.servers[1].intend(world.now.mono, intent);
        }
        world.run(2);
    }
    let store = world.servers[0].store.lock();
    let deeds: Vec<_> =
        store.events(0..=u64::MAX).filter(|it| it.1.user == "ann").map(|it| &it.1.deed).collect();
    let injection = "requested a fault injection";
    assert_eq!(deeds, [injection, "requested the end of the injected faults", injection]);
}

#[test]
fn rows_leave_by_age_and_events_by_number() {
    let mut world = World::new(1);
    world.run(4000);
    assert!((720..=733).contains(&world.requests(1, Step::Fine, Source::Cluster).len()));
    let mut store = Store::default();
    assert!((1..5000).all(|at_ms| store.merge(0, &event(at_ms))));
    assert!(!store.merge(0, &event(1)), "it would pass between the servers for ever");
    assert_eq!(store.events(0..=u64::MAX).count(), EVENTS_KEPT);
}

#[test]
fn a_clock_that_jumps_and_returns_costs_no_rows() {
    let mut world = World::new(1);
    world.run(64);
    for wall_ms in [2 * START_MS, START_MS / 2, START_MS + 70_000] {
        world.now.wall = WallMs(wall_ms);
        world.run(3);
    }
    assert_eq!([0, 1].map(|at| world.requests(at, Step::Fine, Source::Cluster).len()), [12; 2]);
}

#[test]
fn a_damaged_byte_costs_one_record_and_another_cluster_reads_none() {
    let mut file = Vec::new();
    (0..3).for_each(|at_ms| event(at_ms).write_record(CLUSTER, &mut file));
    assert_eq!(Entry::read_records(ClusterId(8), &file).count(), 0);
    for at in 0..file.len() {
        let mut damaged = file.clone();
        damaged[at] ^= 0x81;
        assert_eq!(Entry::read_records(CLUSTER, &damaged).count(), 2);
        assert_eq!(Entry::read_records(CLUSTER, &file[..at]).count(), at * 3 / file.len());
    }
}

#[test]
fn the_forecast_sees_through_compactions() {
    let rate = |minutes: u64, growth: u64| {
        let rows: Vec<_> = (0..minutes)
            .map(|at| Row::of([0.0, (9_000_000 - at * growth - at % 10 * 5000) as f32]))
            .collect();
        figures::fill_rate((0..).step_by(60_000).zip(&rows))
    };
    assert_eq!([rate(120, 600), rate(120, 0), rate(20, 600)], [Some(10.0), None, None]);
}

#[test]
fn each_change_of_a_master_is_one_event_even_if_the_new_master_was_away() {
    let (mut world, id) = (World::new(3), KeyspaceId::FIRST_STRONG);
    let (name, settings) = ("redis-0".to_owned(), KeyspaceSettings::strong(1, Durability::Os));
    world.table.keyspaces.insert(id, gtstore_protocol::ring::Keyspace { name, settings });
    world.table.homes.now.insert(id, Default::default());
    for masters in [[(1, 1), (2, 1), (3, 1)].into(), [(2, 2), (3, 2)].into(), [(1, 1), (2, 1), (3, 1)].into()]
    {
        world.masters = masters;
        world.run(10);
    }
    let told = Vec::from_iter(world.events("failover").into_iter().map(|it| it.text + ": " + &it.cause));
    assert_eq!(
        told,
        [
            "node 2 is now the master of redis-0: it has taken over from node 1",
            "node 1 is now the master of redis-0: it has taken over from node 2"
        ]
    );
    assert_eq!([1, 2, 3].map(|at| world.servers[at].masters()["redis-0"].changes), [0, 2, 2]);
}

//! A test harness: a manager, scripted nodes and a clock.

use super::*;
use gtstore_engine::testing::SimDisk;
use gtstore_protocol::ring::{MemberState, Slot};
use gtstore_protocol::types::{DiskUuid, Room, SectorId, WallMs};
use gtstore_protocol::wire::Vitals;
use gtstore_protocol::wire::client::{ClientRequest, ClusterPlan};
use gtstore_protocol::wire::manager::{Arrived, NodeToManager};

pub(super) const SECTORS: u16 = 64;

/// A manager under test and its simulated clock. By default its cluster keeps two copies of each sector.
pub(super) struct Bench {
    pub(super) manager: Manager,
    pub(super) now_ms: u64,
    /// The nodes that send reports to the manager. A node's number is also the id of its connection.
    pub(super) up: BTreeSet<u32>,
    /// The nodes that their peers can reach, whether or not they report to the manager.
    pub(super) heard: BTreeSet<u32>,
    /// Pairs of nodes of which the first does not hear the second. A node that is paired with itself takes no writes.
    pub(super) deaf: BTreeSet<(u32, u32)>,
    /// Per node, the reported numbers of damaged copies and of copies that may lack writes.
    pub(super) incomplete: BTreeMap<u32, (u16, u32)>,
    /// The nodes whose disks are full.
    pub(super) full: BTreeSet<u32>,
    /// The details of the audit's entries.
    pub(super) audited: Vec<String>,
    /// Each node's zone.
    zone: fn(u32) -> &'static str,
}

impl Bench {
    /// A cluster whose `nodes` members hold the sectors.
    pub(super) fn new(nodes: u32) -> Self {
        Self::evicting(nodes, None, |_| "")
    }

    /// A cluster whose manager evicts members after `evict_after_ms`.
    pub(super) fn evicting(nodes: u32, evict_after_ms: Option<u64>, zone: fn(u32) -> &'static str) -> Self {
        Self::of(Options { evict_after_ms, ..Self::options() }, nodes, zone)
    }

    /// A cluster whose manager has these options.
    pub(super) fn of(options: Options, nodes: u32, zone: fn(u32) -> &'static str) -> Self {
        let options = Options { members_min: u16::try_from(nodes).ok(), ..options };
        let manager = Manager::open(&mut SimDisk::default(), options).unwrap();
        let mut bench = Self {
            manager,
            now_ms: 0,
            up: BTreeSet::new(),
            heard: BTreeSet::new(),
            deaf: BTreeSet::new(),
            incomplete: BTreeMap::new(),
            full: BTreeSet::new(),
            audited: Vec::new(),
            zone,
        };
        (1..=nodes).for_each(|node| bench.join(node));
        bench.pass(10_000);
        assert!(bench.manager.table().is_serving() && !bench.manager.table().is_moving());
        bench
    }

    pub(super) fn options() -> Options {
        Options {
            n: Some(2),
            sectors: Some(SECTORS),
            profile: None,
            members_min: None,
            evict_after_ms: None,
            evicts_single_copies: false,
            fresh_cluster: ClusterId(7),
            planted: Planted::NONE,
        }
    }

    /// The manager is started again, and the nodes that are up connect to it.
    pub(super) fn restart(&mut self) {
        let mut disk = SimDisk::default();
        replace(&mut disk, FileName::Table, &encode_table(self.manager.table())).unwrap();
        self.manager = Manager::open(&mut disk, Options { n: None, ..Self::options() }).unwrap();
        std::mem::take(&mut self.up).into_iter().for_each(|node| self.join(node));
        self.pass(10_000);
    }

    /// Feeds the manager one input. Disk writes complete at once.
    pub(super) fn tell(&mut self, input: Input) -> Vec<Output> {
        let (mut inputs, mut said) = (vec![input], Vec::new());
        while let Some(input) = inputs.pop() {
            let now = Now { mono: Instant(self.now_ms * 1000), wall: WallMs(self.now_ms) };
            let start = said.len();
            self.manager.handle(now, input, &mut said);
            self.manager.check_invariants().unwrap();
            inputs.extend(said[start..].iter().filter_map(|output| match output {
                Output::Disk(DiskRequest::Replace { ticket, .. }) => {
                    Some(Input::Disk(DiskEvent::Synced(*ticket)))
                }
                _ => None,
            }));
        }
        for output in &said {
            if let Output::Access(gtstore_access::Output::Audit(entry)) = output {
                self.audited.push(entry.detail.clone());
            }
        }
        said
    }

    pub(super) fn pass(&mut self, ms: u64) {
        for _ in 0..ms / 100 {
            self.now_ms += 100;
            self.tell(Input::Tick);
            let answers = |node: &NodeId| self.up.contains(&node.0) || self.heard.contains(&node.0);
            let silent: Vec<NodeId> =
                self.manager.table().members.keys().copied().filter(|node| !answers(node)).collect();
            // The nodes confirm tables only during a join, so that other tests can script the confirmations.
            let table = self.manager.table();
            let is_joining = table.members.values().any(|member| member.state == MemberState::Joining);
            let epoch = if is_joining { table.epoch } else { Epoch(1) };
            for node in self.up.clone() {
                let (damaged, forgetful) = self.incomplete.get(&node).copied().unwrap_or_default();
                let room = if self.full.contains(&node) { Room::Low } else { Room::Enough };
                let vitals = Vitals { epoch, bytes: 1024, damaged, forgetful, room, ..Vitals::default() };
                let unheard = self.deaf.iter().filter(|pair| pair.0 == node).map(|pair| NodeId(pair.1));
                let message =
                    NodeToManager::Report { vitals, silent: unheard.chain(silent.clone()).collect() };
                self.tell(Input::Node { conn: ConnId(node.into()), message });
            }
        }
    }

    /// A node joins and reports 1 KiB of data.
    pub(super) fn join(&mut self, id: u32) {
        self.connect(id);
        self.up.insert(id);
        self.pass(1000);
    }

    pub(super) fn connect(&mut self, id: u32) {
        let join = Join {
            node: NodeId(0),
            disk_uuid: DiskUuid(id.into()),
            incarnation: Incarnation(1),
            starts: 1,
            addr: format!("n{id}:1"),
            client_addr: None,
            zone: (self.zone)(id).to_owned(),
            weight: 100,
            epoch: Epoch(0),
            manual: false,
        };
        let conn = ConnId(id.into());
        self.tell(Input::Node { conn, message: NodeToManager::Join(join) });
    }

    /// A node's process is dead.
    pub(super) fn die(&mut self, id: u32) {
        self.up.remove(&id);
        self.tell(Input::Gone { conn: ConnId(id.into()) });
    }

    /// Every live source reports that its transfers have arrived.
    pub(super) fn deliver(&mut self) {
        let table = self.manager.table().clone();
        for (sector, slots) in (0..).map(SectorId).zip(&table.sectors) {
            for &slot in &slots.slots {
                let Slot::Moving { new: to, since, .. } = slot else { continue };
                let mut sources = table.sources(sector, slot);
                sources.retain(|node| self.up.contains(&node.0));
                for node in sources {
                    let message = NodeToManager::Streamed(vec![Arrived { sector, to, since }]);
                    self.tell(Input::Node { conn: ConnId(node.0.into()), message });
                }
            }
        }
    }

    /// Copies of sectors that a node has, or is to get.
    pub(super) fn copies(&self, node: u32) -> usize {
        let slots = self.manager.table().sectors.iter().flat_map(|sector| &sector.slots);
        let is_its = |slot: &&Slot| match **slot {
            Slot::Settled(owner) | Slot::Moving { new: owner, .. } => owner == NodeId(node),
        };
        slots.filter(is_its).count()
    }

    pub(super) fn command(&mut self, command: ClusterCommand) -> ClusterPlan {
        self.ask(command).unwrap()
    }

    /// Sends an operator's command. Returns the resulting plan, or the text of the refusal.
    pub(super) fn ask(&mut self, command: ClusterCommand) -> Result<ClusterPlan, String> {
        self.pass(1000);
        let message = ClientRequest::Cluster(command);
        let said = self.tell(Input::Client { conn: ConnId(99), request: RequestId(1), message });
        let answer = said.into_iter().find_map(|output| match output {
            Output::Reply { message: ClientReply::Plan(plan), .. } => Some(Ok(plan)),
            Output::Reply { message: ClientReply::Error(text), .. } => Some(Err(text)),
            Output::Reply { message, .. } => panic!("{message:?}"),
            _ => None,
        });
        answer.unwrap()
    }

    pub(super) fn state(&self, node: u32) -> MemberState {
        self.manager.table().members[&NodeId(node)].state
    }

    pub(super) fn apply(&mut self) -> ClusterPlan {
        let epoch = self.manager.table().epoch;
        self.command(ClusterCommand::Apply { epoch })
    }
}

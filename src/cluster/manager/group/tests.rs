//! Scenarios that random simulation seldom reaches: three Paxos instances, whose messages and disk syncs the test
//! orders.

use super::io::{Input, Output};
use super::messages::{GroupMessage, Relayed};
use super::paxos::Paxos;
use super::record::{Decree, ERA, Member, Record};
use super::{Bootstrap, GroupMember, Options};
use crate::access::Setup;
use crate::limits::GROUP_BEAT_MS;
use gtstore_access::AccessList;
use gtstore_access::admin::{AccessReply, AccessRequest, Reach, Refusal};
use gtstore_engine::testing::SimDisk;
use gtstore_engine::{FileName, replace};
use gtstore_protocol::certificate::{Certificate, MANAGER_NAME, MEMBER_NAME};
use gtstore_protocol::machine::Machine;
use gtstore_protocol::mutant::{Mutant, Planted};
use gtstore_protocol::ring::Table;
use gtstore_protocol::types::{ClusterId, ConnId, DiskUuid, Epoch, Instant, Now, RequestId, WallMs};
use gtstore_protocol::wire::encode_table;
use gtstore_protocol::wire::manager::NodeToManager;
use std::collections::BTreeSet;
use std::sync::Arc;

const A: usize = 0;
const B: usize = 1;
const C: usize = 2;

fn first_record(of: usize) -> Record {
    let group = (0..3).map(|id| Member { id: DiskUuid(id), addr: format!("m{id}:1") }).collect();
    let (table, list) = (Arc::new(Table::new(ClusterId(1), 1, 1)), Arc::new(AccessList::open()));
    let decree = Some(Arc::new(Decree { number: ERA, after: 0, group, table, list }));
    Record { id: DiskUuid(of as u128), decree, ..Record::default() }
}

struct Three {
    paxos_states: Vec<Paxos>,
    planted: Planted,
    now: Instant,
    /// The index of the manager whose disk completes no sync.
    stuck: Option<usize>,
    /// The epoch of the table that a leader proposes as the group's second Paxos value.
    wanted: Option<u64>,
    /// The table epochs of all values that were chosen as the second one. More than one would break consensus.
    chosen: BTreeSet<u64>,
}

impl Three {
    /// Three managers, of which `A` is the leader and has proposed nothing yet.
    fn new(planted: Planted) -> Self {
        let paxos_states = (0..3).map(|at| Paxos::new(first_record(at), at as u64, planted)).collect();
        let mut three = Self {
            paxos_states,
            planted,
            now: Instant(0),
            stuck: None,
            wanted: None,
            chosen: BTreeSet::new(),
        };
        three.meet(&[(A, B), (A, C), (B, C)], 1);
        assert!(three.paxos_states[A].prepared().is_some());
        three
    }

    /// Runs this many heartbeat rounds, in which only these pairs of managers hear each other. A connection's id is the
    /// index of the manager at its other end.
    fn meet(&mut self, pairs: &[(usize, usize)], beats: usize) {
        for (at, paxos) in self.paxos_states.iter_mut().enumerate() {
            for (other, conn) in (0..3).map(|other| (other, ConnId(other as u64))) {
                if !pairs.contains(&(at, other)) && !pairs.contains(&(other, at)) {
                    paxos.links.close(conn);
                } else if !paxos.links.has(conn) {
                    paxos.links.open(self.now, conn, None);
                }
            }
        }
        for _ in 0..beats {
            self.now = self.now.after_ms(GROUP_BEAT_MS);
            self.paxos_states.iter_mut().for_each(|paxos| paxos.beat(self.now, &mut Vec::new()));
            (0..30).for_each(|turn| self.step(turn % 3));
        }
    }

    fn step(&mut self, at: usize) {
        let (paxos, mut out) = (&mut self.paxos_states[at], Vec::new());
        paxos.advance(self.now);
        paxos.tick(self.now);
        if let (Some(last), Some(epoch)) = (paxos.prepared().filter(|last| last.number == ERA), self.wanted) {
            let table = Arc::new(Table { epoch: Epoch(epoch), ..Table::clone(&last.table) });
            paxos.propose(Decree { table, ..last.next(last.group.clone()) });
        }
        self.chosen
            .extend(paxos.record.decree.iter().filter(|it| it.after == ERA).map(|it| it.table.epoch.0));
        if self.stuck != Some(at) {
            paxos.synced = paxos.record.clone();
        }
        paxos.check_invariants().unwrap();
        paxos.send_state(&mut out);
        for output in out {
            let Output::Peer { conn, message } = output else { continue };
            let receiver = &mut self.paxos_states[conn.0 as usize];
            match message {
                GroupMessage::Heartbeat(heartbeat) => {
                    receiver.links.hear(self.now, ConnId(at as u64), heartbeat);
                }
                GroupMessage::Decree(decree) => receiver.learn(decree),
                GroupMessage::Vote(vote) => receiver.consider(vote),
                GroupMessage::Relay { .. } | GroupMessage::Reply { .. } => unreachable!(),
            }
        }
    }

    fn restart(&mut self, at: usize, record: Record) {
        self.meet(&[], 0);
        self.paxos_states[at] = Paxos::new(record, self.now.0, self.planted);
    }
}

#[test]
fn a_restored_manager_gets_its_forgotten_vote_back_before_it_votes_again() {
    let chosen = |planted| {
        let mut three = Three::new(planted);
        three.meet(&[(A, B)], 0);
        three.wanted = Some(1);
        three.step(A);
        three.stuck = Some(A);
        three.meet(&[(A, B)], 1);
        three.restart(B, first_record(B));
        three.wanted = Some(2);
        three.meet(&[(B, C)], 4);
        three.meet(&[(A, B)], 1);
        three.meet(&[(B, C)], 16);
        assert_eq!(three.paxos_states[C].record.mark().number, ERA + 1);
        Vec::from_iter(three.chosen)
    };
    assert_eq!(chosen(Planted::NONE), [1]);
    assert_eq!(chosen(Planted::one(Mutant::VoteBeforeRollCall)), [1, 2]);
    assert_eq!(chosen(Planted::one(Mutant::RollCallWithoutVote)), [1, 2]);
}

#[test]
fn a_proposal_that_its_leader_has_not_synced_is_not_chosen() {
    let chosen = |planted| {
        let mut three = Three::new(planted);
        (three.stuck, three.wanted) = (Some(A), Some(1));
        three.meet(&[(A, B)], 1);
        three.restart(A, three.paxos_states[A].synced.clone());
        (three.stuck, three.wanted) = (None, Some(2));
        three.meet(&[(A, C)], 16);
        Vec::from_iter(three.chosen)
    };
    assert_eq!(chosen(Planted::NONE), [2]);
    assert_eq!(chosen(Planted::one(Mutant::OwnVoteLast)), [1, 2]);
}

#[test]
fn one_bad_link_deposes_nobody_and_decrees_go_around_it() {
    let mut three = Three::new(Planted::NONE);
    let ballot = three.paxos_states[A].record.promise;
    three.wanted = Some(1);
    three.meet(&[(A, B), (B, C)], 40);
    let mark = three.paxos_states[C].record.mark();
    assert_eq!((three.paxos_states[A].acts(), mark.promise, mark.number), (true, ballot, ERA + 1));
}

#[test]
fn heartbeats_that_have_queued_up_during_a_pause_depose_nobody() {
    let mut three = Three::new(Planted::NONE);
    three.meet(&[], 1);
    let vacant = three.paxos_states[B].heartbeat();
    three.wanted = Some(1);
    three.meet(&[(B, C)], 4);
    let (filled, promise) = (three.paxos_states[B].heartbeat(), three.paxos_states[A].record.promise);
    let all = [(A, B), (A, C), (B, C)];
    three.meet(&all, 0);
    for (heartbeat, expected) in [(vacant, promise), (filled, filled.mark.promise)] {
        three.paxos_states[A].links.hear(three.now, ConnId(B as u64), heartbeat);
        three.paxos_states[A].advance(three.now);
        assert_eq!(three.paxos_states[A].record.promise, expected);
    }
    three.meet(&all, 8);
    assert!(three.paxos_states[B].acts());
}

#[test]
fn two_processes_on_copies_of_one_directory_have_no_vote() {
    let mut three = Three::new(Planted::NONE);
    three.restart(C, three.paxos_states[B].synced.clone());
    three.wanted = Some(1);
    // C now runs on a copy of B's directory. It connects to B as to any other member, so the two notice each other.
    three.meet(&[(A, B), (A, C), (B, C)], 40);
    assert_eq!(three.chosen.len(), 0);
}

fn open_secure(disk: &mut SimDisk, planted: Planted) -> Result<GroupMember, String> {
    let manager = crate::Options {
        n: None,
        sectors: None,
        profile: None,
        members_min: None,
        evict_after_ms: None,
        evicts_single_copies: false,
        fresh_cluster: ClusterId(1),
        planted,
    };
    let access = Setup { author: 1, exposure: Default::default(), reach: Reach::Loopback, has_tls: true };
    let options = Options {
        manager,
        access,
        bootstrap: Bootstrap::Unnamed,
        addr: "m0:1".to_owned(),
        fresh_id: DiskUuid(9),
        gateway: None,
    };
    GroupMember::open(Instant(0), disk, options, || Ok(None), |_| Ok(()))
}

#[test]
fn a_damaged_record_stops_the_start() {
    let (file, mut disk) = (first_record(A).to_file(), SimDisk::default());
    replace(&mut disk, FileName::Decree, &file).unwrap();
    assert_eq!(open_secure(&mut disk, Planted::NONE).unwrap().decree(), first_record(A).decree.as_ref());
    for byte in 0..file.len() as u64 {
        let mut damaged = disk.clone();
        assert!(damaged.flip(FileName::Decree, byte, 0));
        assert!(open_secure(&mut damaged, Planted::NONE).unwrap_err().contains("`decree` is damaged"));
    }
}

#[test]
fn only_a_certificate_that_was_given_the_managers_name_opens_a_link() {
    let shown = |given: usize, asked: usize| Certificate {
        name: "server".to_owned(),
        holder: None,
        is_member: true,
        hosts: vec![MANAGER_NAME.to_owned(); given + asked],
        own_hosts: vec![MANAGER_NAME.to_owned(); asked],
        begins: WallMs(0),
        ends: WallMs(1),
        fingerprint: Default::default(),
        key: Default::default(),
        subject: Default::default(),
        issuer: Default::default(),
    };
    let admitted = |planted| {
        let group_member = open_secure(&mut SimDisk::default(), planted).unwrap();
        [Some(shown(1, 0)), Some(shown(0, 0)), Some(shown(0, 1)), None]
            .map(|it| group_member.check_link(it.as_ref(), MEMBER_NAME).is_ok())
    };
    assert_eq!(admitted(Planted::NONE), [true, false, false, false]);
    assert_eq!(admitted(Planted::one(Mutant::MemberVotes)), [true, true, true, false]);
}

#[test]
fn a_request_that_a_standby_has_judged_by_another_access_list_is_declined() {
    let mut group_member = open_secure(&mut SimDisk::default(), Planted::NONE).unwrap();
    let (now, conn, current) =
        (Now { mono: Instant(1), wall: WallMs(1) }, ConnId(1), group_member.access_list().version);
    group_member.handle(now, Input::Linked { conn, addr: None }, &mut Vec::new());
    let mut answer = |judged_by| {
        let request = Relayed::Access { request: Box::new(AccessRequest::Standing), sender: None };
        let (message, mut out) = (GroupMessage::Relay { id: RequestId(1), judged_by, request }, Vec::new());
        group_member.handle(now, Input::Peer { conn, message, issuer: None }, &mut out);
        group_member.check_invariants().unwrap();
        let Output::Peer { message: GroupMessage::Reply { reply, .. }, .. } = out.remove(0) else { panic!() };
        AccessReply::of(&reply.unpack().unwrap()).unwrap()
    };
    assert!(matches!(answer(current), AccessReply::Standing(_)));
    assert!(matches!(answer(Default::default()), AccessReply::Refused(Refusal::NotYet(_))));
}

#[test]
fn a_restored_manager_yields_to_the_later_group_whichever_node_shows_it_first() {
    let mut group_member = open_secure(&mut SimDisk::default(), Planted::NONE).unwrap();
    let own = group_member.table().unwrap().clone();
    let managers = first_record(A).decree.unwrap().managers();
    let later = Table { epoch: Epoch(9), managers, ..own };
    group_member.acting.as_mut().unwrap().manager.behind = Some((ConnId(2), later.epoch));
    let offer = crate::Input::Node { conn: ConnId(1), message: NodeToManager::Table(encode_table(&later)) };
    group_member.handle(Now { mono: Instant(1), wall: WallMs(1) }, Input::Manager(offer), &mut Vec::new());
    assert!(!group_member.acts());
}

#[test]
fn a_table_that_counts_as_durable_before_it_is_chosen_is_noticed() {
    let mut group_member = open_secure(&mut SimDisk::default(), Planted::NONE).unwrap();
    let record = first_record(A);
    (group_member.paxos.record, group_member.paxos.synced) = (record.clone(), record);
    assert_eq!(group_member.check_invariants(), Ok(()));
    let manager = &mut group_member.acting.as_mut().unwrap().manager;
    (manager.table.epoch, manager.durable.0) = (Epoch(2), Epoch(2));
    assert_eq!(
        group_member.check_invariants(),
        Err("epoch 2 counts as durable, but only epoch 1 is chosen".to_owned())
    );
}

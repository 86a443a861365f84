//! Tests of flushing a keyspace, of closing it to writes, and of an eviction that races with a write. The simulator
//! covers the other rules for keyspaces with a size limit.

use super::*;
use crate::Bit;
use crate::io::Input;
use crate::tests::cluster::{CALLER, Kind};
use crate::tests::{get, put};
use gtstore_protocol::ring::{Edit, KeyspaceLimits, WhenFull};
use gtstore_protocol::types::{KeyspaceId, RequestId, Stamp};
use gtstore_protocol::wire::client::{ClientRequest, DataRequest};
use gtstore_protocol::wire::local::{ChannelEvent, ChannelOrder, LocalRequest};
use gtstore_protocol::wire::peer::{Item, TimeLeft, Topic};
use gtstore_values::events::Classes;

impl Cluster {
    fn ask_eventual(&mut self, at: u32, mut request: DataRequest) -> RequestId {
        if let DataRequest::Put { write, .. } = &mut request {
            write.stamp = Stamp::at(self.now().wall);
        }
        self.calls += 1;
        let (id, time_left) = (RequestId(self.calls), TimeLeft { ttl_ms: 2000, sent_us: self.now().mono.0 });
        self.tell(
            at,
            Input::Client { conn: CALLER, request: id, message: ClientRequest::Data { time_left, request } },
        );
        self.until(|cluster| cluster.results.contains_key(&id));
        id
    }

    fn bound_eventual(&mut self, bytes_max: u64) {
        let limits = KeyspaceLimits { bytes_max, when_full: WhenFull::Evict, ..KeyspaceLimits::DEFAULT };
        self.change_table(|table| table.edit_keyspace(KeyspaceId(0), &Edit::Limit(limits)).unwrap());
    }
}

#[test]
fn a_leader_that_has_missed_a_flush_serves_nobody() {
    shows(Mutant::VoteAfterFlush, ["failed", "unknown"], ["b", "applied"], |planted| {
        let mut cluster = Cluster::of_three(planted);
        assert_eq!(cluster.put(1, "a"), "applied");
        cluster.hold(|(kind, _, to)| kind == Kind::Other && to == 1);
        cluster.change_table_at(&[2, 3], |table| {
            assert!(table.replace_keyspace(KeyspaceId::FIRST_STRONG).is_some());
        });
        cluster.pass(500);
        let write = cluster.command(Condition::Always, Action::Put("b".into()));
        let read = cluster.begin_get_through(1);
        cluster.pass(10);
        let written = cluster.begin(1, &write);
        [cluster.answer(read), cluster.answer(written)]
    });
}

#[test]
fn a_leader_that_has_missed_a_seal_acknowledges_no_write() {
    shows(Mutant::VoteAfterSeal, ["unknown"], ["applied"], |planted| {
        let mut cluster = Cluster::of_three(planted);
        assert_eq!(cluster.put(1, "a"), "applied");
        cluster.hold(|(kind, _, to)| kind == Kind::Other && to == 1);
        cluster.change_table_at(&[2, 3], |table| {
            seal_strong(table);
        });
        cluster.pass(500);
        // The keyspace is reopened, and closed to writes again. The new grace period must not let in the writes of node
        // 1, which has missed the first closing.
        cluster.change_table_at(&[2, 3], |table| table.lift_seal(KeyspaceId::FIRST_STRONG));
        cluster.change_table_at(&[2, 3], |table| {
            seal_strong(table);
        });
        [cluster.put(1, "b")]
    });
}

#[test]
fn a_sealed_keyspace_serves_reads_and_takes_writes_again_once_the_seal_is_lifted() {
    let mut cluster = Cluster::of_three(Planted::NONE);
    assert_eq!(cluster.put(1, "a"), "applied");
    cluster.change_table(seal_strong);
    cluster.pass(500);
    let read = cluster.begin_get_through(2);
    assert_eq!([cluster.answer(read), cluster.put(1, "b"), cluster.put(2, "b")], ["a", "failed", "failed"]);
    cluster.change_table(|table| table.lift_seal(KeyspaceId::FIRST_STRONG));
    assert_eq!(cluster.put(2, "c"), "applied");
}

#[test]
fn the_keys_of_a_flushed_keyspace_expire_without_notifications() {
    let (mut cluster, mut filter) = (Cluster::of_three(Planted::NONE), Vec::new());
    Bit::of(Topic::Pattern, b"*").put(&mut filter, true);
    let orders = vec![
        ChannelOrder::Listen { ticket: None, filter: filter.into() },
        ChannelOrder::Configure { ticket: 1, classes: Classes::parse(b"E$x").unwrap().0 },
    ];
    cluster.tell(1, Input::Local(LocalRequest::Channels(orders)));
    assert_eq!([cluster.put(1, "a"), cluster.act(1, Action::Expire(500))], ["applied"; 2]);
    cluster.change_table(|table| assert!(table.replace_keyspace(KeyspaceId::FIRST_STRONG).is_some()));
    cluster.pass(3000);
    let channels = cluster.published.iter().filter_map(|event| match event {
        ChannelEvent::Item { item: Item::Message(message), .. } => Some(message.channel.clone()),
        _ => None,
    });
    assert_eq!(channels.collect::<Vec<_>>(), ["__keyevent@strong__:set"]);
}

#[test]
fn an_eviction_spares_a_write_that_its_node_has_not_seen() {
    shows(Mutant::EvictBlindly, ["b"], ["missing"], |planted| {
        // Node 3 leads the default keyspace.
        let mut cluster = Cluster::of_three(planted);
        cluster.ask_eventual(1, put(1, None, "a"));
        cluster.pass(100);
        cluster.hold(|(_, _, to)| to == 3);
        cluster.ask_eventual(1, put(2, None, "b"));
        cluster.pass(20);
        cluster.bound_eventual(1);
        cluster.pass(100);
        cluster.bound_eventual(0);
        cluster.hold(|_| false);
        cluster.pass(100);
        let read = cluster.ask_eventual(1, get());
        [cluster.answer(read)]
    });
}

#[test]
fn a_key_is_not_evicted_for_a_ttl_that_it_is_losing_and_goes_once_it_has_one_again() {
    shows(
        Mutant::EvictWithoutTtl,
        ["a", "failed", "missing"],
        ["missing", "applied", "missing"],
        |planted| {
            let mut cluster = Cluster::of_three(planted);
            assert_eq!([cluster.put(1, "a"), cluster.act(1, Action::Expire(600_000))], ["applied"; 2]);
            // The leader's index has the TTL until the others have voted, so the hand picks the key.
            cluster.hold(|(kind, ..)| kind == Vote);
            let persist = cluster.command(Condition::Always, Action::Persist);
            let persisted = cluster.begin(1, &persist);
            let limits = KeyspaceLimits {
                bytes_max: 1,
                when_full: WhenFull::EvictExpiring,
                ..KeyspaceLimits::DEFAULT
            };
            cluster.change_table(|table| {
                table.edit_keyspace(KeyspaceId::FIRST_STRONG, &Edit::Limit(limits)).unwrap();
            });
            cluster.pass(100);
            cluster.hold(|_| false);
            assert_eq!(cluster.answer(persisted), "applied");
            let read = |cluster: &mut Cluster| {
                cluster.pass(500);
                let read = cluster.begin_get_through(1);
                cluster.answer(read)
            };
            let (kept, written) = (read(&mut cluster), cluster.put(1, "b"));
            cluster.act(1, Action::Expire(600_000));
            [kept, written, read(&mut cluster)]
        },
    );
}

#[test]
fn an_expired_key_keeps_no_write_out_of_a_bounded_eventual_keyspace() {
    let (mut cluster, mut brief) = (Cluster::of_three(Planted::NONE), put(1, None, "a"));
    if let DataRequest::Put { write, .. } = &mut brief {
        write.ttl_ms = Some(3000);
    }
    cluster.ask_eventual(1, brief);
    let limits = KeyspaceLimits { bytes_max: 1, when_full: WhenFull::Refuse, ..KeyspaceLimits::DEFAULT };
    cluster.change_table(|table| table.edit_keyspace(KeyspaceId(0), &Edit::Limit(limits)).unwrap());
    let reads = [(1000, 2, "b"), (4000, 3, "c")].map(|(wait_ms, client, value)| {
        cluster.pass(wait_ms);
        cluster.ask_eventual(1, put(client, None, value));
        let read = cluster.ask_eventual(1, get());
        cluster.answer(read)
    });
    assert_eq!(reads, ["a", "c"]);
}

pub(super) fn seal_strong(table: &mut gtstore_protocol::ring::Table) {
    let name = table.keyspaces[&KeyspaceId::FIRST_STRONG].name.clone();
    table.edit_keyspace(KeyspaceId::FIRST_STRONG, &Edit::Seal(name)).unwrap();
}

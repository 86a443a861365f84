//! The number of copies changes between one and three, or the placement changes.

use super::*;
use gtstore_protocol::ring::{Edit, KeyspaceSettings, Placement, Table};
use gtstore_protocol::types::Stamp;

const ALL: [u32; 3] = [1, 2, 3];

impl Cluster {
    fn begin_resize(&mut self, n: u8, told: &[u32]) {
        self.change_table_at(told, |table| {
            let settings = KeyspaceSettings::strong(n, table.keyspaces[&calls::SHARD.0].settings.durability);
            table.edit_keyspace(calls::SHARD.0, &Edit::Resize(settings)).unwrap();
        });
    }

    fn await_resize(&mut self) {
        self.until(|cluster| ALL.iter().all(|node| cluster.resized.get(node) == Some(&true)));
    }
}

#[test]
fn the_first_owner_does_not_serve_alone_while_the_others_may_have_the_second_table() {
    shows(Mutant::OldQuorumAlone, ["a", "applied", "failed"], ["a", "applied", "a"], |planted| {
        let mut cluster = Cluster::new(3, 1, Durability::Sync, planted);
        cluster.put(1, "a");
        cluster.begin_resize(3, &ALL);
        cluster.await_resize();
        cluster.connect(&[2, 3]);
        cluster.change_table_at(&[2, 3], Table::finish_redistribution);
        [cluster.get(2), cluster.put(2, "b"), cluster.get(1)]
    });
}

#[test]
fn the_last_owner_does_not_serve_alone_while_the_others_may_lack_the_first_table() {
    shows(Mutant::NewQuorumAlone, ["applied", "failed"], ["applied", "a"], |planted| {
        let mut cluster = Cluster::of_three(planted);
        cluster.put(1, "a");
        cluster.connect(&[2, 3]);
        cluster.begin_resize(1, &[1]);
        [cluster.put(2, "b"), cluster.get(1)]
    });
}

#[test]
fn the_last_owner_gets_what_it_has_missed() {
    shows(Mutant::ShrinkWithoutMerge, ["b"], ["a"], |planted| {
        let mut cluster = Cluster::of_three(planted);
        cluster.put(1, "a");
        cluster.connect(&[2, 3]);
        cluster.put(2, "b");
        cluster.begin_resize(1, &ALL);
        cluster.connect(&ALL);
        cluster.await_resize();
        cluster.change_table(Table::finish_redistribution);
        [cluster.get(1)]
    });
}

#[test]
fn the_last_owner_takes_its_report_back_when_it_may_have_lost_writes() {
    let mut cluster = Cluster::new(3, 3, Durability::Os, Planted::NONE);
    cluster.begin_resize(1, &ALL);
    cluster.await_resize();
    assert_eq!(cluster.put(1, "a"), "applied");
    cluster.cut_power(1);
    cluster.pass(3000);
    assert!(!cluster.resized[&1]);
    cluster.repairs = true;
    cluster.await_resize();
    cluster.change_table(Table::finish_redistribution);
    assert_eq!(cluster.get(1), "a");
}

#[test]
fn a_new_owner_takes_its_report_of_a_relocation_back_when_it_may_have_lost_writes() {
    let mut cluster = Cluster::begin_with((4, 3), Durability::Os, crate::tests::options(""), |table| {
        table.sectors = crate::tests::hints::four().sectors;
        table.homes.now.insert(calls::SHARD.0, table.sector_of(b"k"));
    });
    cluster
        .change_table(|table| table.edit_keyspace(calls::SHARD.0, &Edit::Place(Placement::Spread)).unwrap());
    let is_done = |cluster: &Cluster| (1..=4).all(|node| cluster.resized.get(&node) == Some(&true));
    cluster.until(|cluster| is_done(cluster));
    cluster.cut_power(4);
    cluster.pass(3000);
    assert!(!cluster.resized[&4]);
    cluster.repairs = true;
    cluster.until(|cluster| is_done(cluster));
}

#[test]
fn retries_run_across_a_change_although_the_keyspace_has_been_revised_before() {
    let (mut cluster, keyspace) = (Cluster::of_three(Planted::NONE), calls::SHARD.0);
    cluster.change_table(|table| table.edit_keyspace(keyspace, &Edit::Rename("other".to_owned())).unwrap());
    let before = Stamp::at(cluster.now().wall);
    cluster.pass(3000);
    let after = Stamp::at(cluster.now().wall);
    cluster.begin_resize(1, &ALL);
    cluster.await_resize();
    cluster.change_table(Table::finish_redistribution);
    assert_eq!(
        [before, after].map(|stamp| cluster.node(1).env.is_renamed_since(keyspace, stamp)),
        [true, false]
    );
}

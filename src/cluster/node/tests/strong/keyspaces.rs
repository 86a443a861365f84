//! Several strong keyspaces. One is deleted under its transactions, and each of them stays atomic in those that remain.

use super::steps::key;
use super::*;
use crate::tests::cluster::KEYSPACE;
use gtstore_protocol::limits::STUCK_MS;
use gtstore_protocol::ring::{Edit, KeyspaceSettings};
use gtstore_protocol::types::KeyspaceId;
use gtstore_protocol::wire::client::TransactionCall::{Commit, List, Prepare, Run};
use gtstore_protocol::wire::client::{DataResult, Op, Reason, Transaction, TransactionReply};
use gtstore_protocol::wire::peer::Step;

const DOOMED: KeyspaceId = KeyspaceId(KeyspaceId::FIRST_STRONG.0 + 1);

fn with_two_keyspaces(planted: Planted) -> Cluster {
    let mut cluster = Cluster::of_three(planted);
    let settings = KeyspaceSettings::strong(3, Durability::Sync);
    cluster.change_table(|table| assert_eq!(table.create_keyspace("doomed", settings), Ok(DOOMED)));
    cluster.pass(1500);
    cluster
}

/// A transaction that writes the key in both keyspaces. Its record, which keeps its verdict, is in the first keyspace.
fn both(keyspaces: [&str; 2]) -> Transaction {
    keyspaces
        .map(|name| Op::put(key(), "a").in_keyspace(name))
        .into_iter()
        .fold(Transaction::new(), Transaction::then)
}

impl Cluster {
    fn delete(&mut self, id: KeyspaceId) {
        self.change_table(|table| table.edit_keyspace(id, &Edit::Delete).unwrap());
    }

    /// Plays the manager for a while: the keyspace is dropped if all nodes have reported it drained.
    fn drops(&mut self, id: KeyspaceId) -> bool {
        self.pass(2 * STUCK_MS);
        let is_drained = (1..=3).all(|node| self.drained.contains(&(node, id)));
        if is_drained {
            self.change_table(|table| table.end_draining(id));
            self.pass(2000);
            assert!((1..=3).all(|node| self.node(node).engine().keyspaces().all(|stored| stored != id)));
        }
        is_drained
    }
}

#[test]
fn a_commit_whose_record_is_in_the_deleted_keyspace_reaches_its_other_keys() {
    shows(Mutant::DropUndrained, ["a"], ["missing"], |planted| {
        let mut cluster = with_two_keyspaces(planted);
        // The coordinator dies without unlocking any key, so the leader's background sweep has to unlock them.
        cluster.loses = |step| matches!(step, Step::Unlock { .. });
        assert!(cluster.ask(2, &Run(both(["doomed", KEYSPACE]))).results().is_ok());
        cluster.cut_power(2);
        cluster.delete(DOOMED);
        cluster.pass(1500);
        if (1..=3).all(|node| cluster.drained.contains(&(node, DOOMED))) {
            cluster.change_table(|table| table.end_draining(DOOMED));
        }
        cluster.loses = |_| false;
        assert!(cluster.drops(DOOMED));
        [cluster.get(1)]
    });
}

#[test]
fn a_prepared_transaction_keeps_its_record_until_it_is_decided() {
    let mut cluster = with_two_keyspaces(Planted::NONE);
    let id = cluster.ask(2, &Prepare(both(["doomed", KEYSPACE]))).results().unwrap().id;
    cluster.delete(DOOMED);
    (1..=3).for_each(|node| cluster.cut_power(node));
    assert!(!cluster.drops(DOOMED));
    let TransactionReply::Listed(listed) = cluster.ask(1, &List) else { panic!("no list") };
    assert_eq!((listed[0].id, &listed[0].keys[..]), (id, &[(KEYSPACE.to_owned(), key())][..]));
    assert_eq!(cluster.ask(3, &Commit(id)), TransactionReply::Committed);
    assert!(cluster.drops(DOOMED));
    assert_eq!(cluster.get(1), "a");
}

#[test]
fn a_prepared_transaction_with_its_record_elsewhere_outlives_the_keyspace() {
    let mut cluster = with_two_keyspaces(Planted::NONE);
    let id = cluster.ask(2, &Prepare(both([KEYSPACE, "doomed"]))).results().unwrap().id;
    cluster.delete(DOOMED);
    assert!(cluster.drops(DOOMED));
    assert_eq!(cluster.ask(3, &Commit(id)), TransactionReply::Committed);
    assert_eq!(cluster.get(1), "a");
    // The transaction's record is closed although its key in the dropped keyspace cannot be unlocked. So the record's
    // keyspace can be dropped too.
    cluster.delete(KeyspaceId::FIRST_STRONG);
    assert!(cluster.drops(KeyspaceId::FIRST_STRONG));
}

#[test]
fn a_transaction_that_is_undecided_at_the_deletion_never_commits_and_frees_its_keys() {
    let mut cluster = with_two_keyspaces(Planted::NONE);
    cluster.loses = |step| matches!(step, Step::Decide(_));
    let write = cluster.call(&Run(both(["doomed", KEYSPACE])));
    let id = cluster.submit(3, &write);
    cluster.pass(50);
    cluster.delete(DOOMED);
    cluster.loses = |_| false;
    assert_eq!(cluster.reply(id), None);
    assert!(cluster.drops(DOOMED));
    assert_eq!(cluster.get(1), "missing");

    let write = cluster.call(&Run(both(["doomed", KEYSPACE])));
    let id = cluster.submit(2, &write);
    assert_eq!(
        (cluster.reply(id), &cluster.results[&id]),
        (None, &DataResult::Refused(Reason::UnknownKeyspace))
    );
}

#[test]
fn a_write_that_waits_at_the_deletion_goes_to_no_other_keyspace() {
    let mut cluster = Cluster::of_three(Planted::NONE);
    cluster.hold(|message| message.0 == Vote);
    for value in ["proposed", "queued"] {
        let write = cluster.command(Condition::Always, Action::Put(value.into()));
        cluster.submit(1, &write);
    }
    let queued = gtstore_protocol::types::RequestId(cluster.calls);
    cluster.delete(KeyspaceId::FIRST_STRONG);
    cluster.change_table(|table| table.end_draining(KeyspaceId::FIRST_STRONG));
    cluster.hold(|_| false);
    cluster.pass(3000);
    assert_eq!(cluster.results[&queued], DataResult::Refused(Reason::UnknownKeyspace));
    assert!((1..=3).all(|node| cluster.node(node).engine().size().0 == 0));
}

/// A transaction adds 1 in "doomed" and in the usual keyspace. Then "doomed" is renamed, a new keyspace takes its name,
/// and the client repeats its request.
fn repeated_across_a_rename(planted: Planted, restarts: bool) -> [String; 1] {
    let mut cluster = with_two_keyspaces(planted);
    let add = |name| Op::increment(key(), 1).in_keyspace(name);
    let mut write = cluster.call(&Run(Transaction::new().then(add("doomed")).then(add(KEYSPACE))));
    let id = cluster.submit(2, &write);
    assert!(cluster.reply(id).is_some());
    cluster.change_table(|table| table.edit_keyspace(DOOMED, &Edit::Rename("old".to_owned())).unwrap());
    let settings = KeyspaceSettings::strong(3, Durability::Sync);
    cluster.change_table(|table| assert!(table.create_keyspace("doomed", settings).is_ok()));
    if restarts {
        cluster.cut_power(3);
    }
    cluster.pass(5000);
    write.attempt = 1;
    let id = cluster.submit(3, &write);
    cluster.reply(id);
    [cluster.get(1)]
}

#[test]
fn a_transaction_that_is_repeated_across_a_rename_is_applied_once() {
    for restarts in [false, true] {
        shows(Mutant::RetryAcrossRename, ["1"], ["2"], |planted| repeated_across_a_rename(planted, restarts));
    }
}

#[test]
fn a_write_that_is_repeated_across_a_rename_does_not_reach_the_new_keyspace() {
    shows(Mutant::RetryAcrossRename, ["unknown"], ["applied"], |planted| {
        let mut cluster = Cluster::of_three(planted);
        let mut add = cluster.command(Condition::Always, Action::Add(1));
        assert_eq!(cluster.attempt(1, &add), "applied");
        let (old, settings) = (Edit::Rename("old".to_owned()), KeyspaceSettings::strong(3, Durability::Sync));
        cluster.change_table(|table| table.edit_keyspace(KeyspaceId::FIRST_STRONG, &old).unwrap());
        cluster.change_table(|table| assert!(table.create_keyspace(KEYSPACE, settings).is_ok()));
        assert_eq!(cluster.attempt(1, &add), "failed", "a forwarder means the keyspace that it knows");
        add.attempt = 1;
        let id = cluster.submit(2, &add);
        [cluster.answer(id)]
    });
}

#[test]
fn a_retry_gets_its_receipt_at_a_node_that_has_restarted_since_some_rename() {
    let mut cluster = Cluster::of_three(Planted::NONE);
    for name in ["old", KEYSPACE] {
        let rename = Edit::Rename(name.to_owned());
        cluster.change_table(|table| table.edit_keyspace(KeyspaceId::FIRST_STRONG, &rename).unwrap());
    }
    let mut add = cluster.command(Condition::Always, Action::Add(1));
    let id = cluster.submit(2, &add);
    assert_eq!(cluster.answer(id), "applied");
    cluster.cut_power(3);
    cluster.pass(3000);
    add.attempt = 1;
    let id = cluster.submit(3, &add);
    assert_eq!(cluster.answer(id), "applied");
}

#[test]
fn anti_entropy_leaves_a_keyspace_out_until_its_copies_differ() {
    let mut cluster = with_two_keyspaces(Planted::NONE);
    cluster.repairs = true;
    cluster.pass(20_000);
    cluster.comparisons = 0;
    cluster.pass(30_000);
    assert_eq!(cluster.comparisons, 0);

    cluster.strips = |_, to| to == 3;
    assert_eq!(cluster.put(1, "a"), "applied");
    assert!(!cluster.stores_key(3));
    cluster.pass(11_000);
    assert!(cluster.stores_key(3));
}

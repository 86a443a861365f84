//! A batch of Redis commands that changes nothing is logged nowhere, if no copy of it can arrive again.

use super::calls::terms_of;
use super::limits::seal_strong;
use super::replies::lanes;
use super::*;
use crate::io::Input;
use crate::limits::BATCH_BYTES_MAX;
use crate::tests::cluster::Kind;
use gtstore_protocol::limits::members::FENCE_GRACE_MS;
use gtstore_protocol::types::{Key, NodeId, RequestId, SectorId};
use gtstore_protocol::wire::client::{DataRequest, KeyResult, Write};
use gtstore_protocol::wire::local::LocalRequest;
use gtstore_protocol::wire::peer::Motion;
use gtstore_values::reply::Reply;
use gtstore_values::runs::{address, decode_progress};
use gtstore_values::single_key::decode_replies;

impl Cluster {
    /// Node 1 leads, and the key "k" has the value "a".
    fn with_key(planted: Planted) -> Self {
        let mut cluster = Cluster::of_three(planted);
        cluster.put(1, "a");
        cluster.pass(1000);
        cluster
    }

    /// The Redis port of node `at` sends these batches in one turn, each to its address.
    fn send_from_port<const N: usize>(&mut self, at: u32, batches: [(Key, &Write); N]) -> [RequestId; N] {
        let requests = batches.map(|(key, write)| {
            self.calls += 1;
            let request = DataRequest::Put { terms: terms_of(&key).for_command(), write: write.clone() };
            (RequestId(self.calls), request)
        });
        let ids = requests.each_ref().map(|it| it.0);
        self.tell(at, Input::Local(LocalRequest::Data(requests.into())));
        ids
    }

    fn run_from_port(&mut self, at: u32, batch: &Write) -> String {
        let [id] = self.send_from_port(at, [(lanes(), batch)]);
        self.first_reply(id)
    }

    /// The number or the null that a batch's first command is answered with, or else "refused".
    fn first_reply(&mut self, id: RequestId) -> String {
        self.until(|cluster| cluster.results.contains_key(&id));
        let KeyResult::Redis(replies) = KeyResult::of(&self.results[&id]) else {
            return "refused".to_owned();
        };
        match decode_replies(decode_progress(replies.encoded()).unwrap().remove(0).replies).next().unwrap() {
            Reply::Integer(number) => number.to_string(),
            other => format!("{other:?}"),
        }
    }

    fn log_ends(&self) -> [u64; 3] {
        [1, 2, 3].map(|id| self.node(id).engine().written_position())
    }
}

#[test]
fn a_write_that_changes_nothing_is_logged_nowhere_unless_it_pops() {
    for (line, reply, is_logged) in [
        ("SETNX k b", "0", false),
        ("SET k b NX PX 30000", "Nil", false),
        ("DEL missing", "0", false),
        ("SREM missing member", "0", false),
        ("LPOP missing", "Nil", true),
        ("DEL k", "1", true),
    ] {
        let mut cluster = Cluster::with_key(Planted::NONE);
        let (before, batch) = (cluster.log_ends(), cluster.batch_of(&[line]));
        assert_eq!(cluster.run_from_port(1, &batch), reply, "{line}");
        cluster.pass(100);
        assert_eq!(cluster.log_ends() != before, is_logged, "{line}");
    }
}

#[test]
fn a_replaced_leader_does_not_answer_that_a_write_has_changed_nothing() {
    shows(Mutant::AcceptOldTerm, ["applied", "refused"], ["applied", "0"], |planted| {
        let mut cluster = Cluster::with_key(planted);
        cluster.hold(|message| matches!(message, (Proposal, 2 | 3, 1)));
        let (deleted, batch) = (cluster.act(2, Action::Delete), cluster.batch_of(&["SETNX k b"]));
        cluster.strips = |motion, _| matches!(motion, Motion::Elect(_));
        [deleted, cluster.run_from_port(1, &batch)]
    });
}

#[test]
fn a_duplicate_of_a_forwarded_write_that_has_changed_nothing_has_no_effect() {
    shows(Mutant::UnchangedWithCopy, ["0", "0", "missing"], ["0", "1", "b"], |planted| {
        let mut cluster = Cluster::with_key(planted);
        let batch = cluster.batch_of(&["SETNX k b"]);
        let told = cluster.run_from_port(2, &batch);
        cluster.act(1, Action::Delete);
        let duplicate = cluster.begin_of(1, &lanes(), &batch);
        [told, cluster.first_reply(duplicate), cluster.get(1)]
    });
}

#[test]
fn a_write_that_its_node_has_forwarded_before_it_ran_there_keeps_a_receipt() {
    shows(Mutant::UnchangedWithCopy, ["0", "0", "missing"], ["0", "1", "b"], |planted| {
        let mut cluster = Cluster::with_key(planted);
        let batch = cluster.batch_of(&["SETNX k b"]);
        cluster.hold(|message| matches!(message, (Forward, ..)));
        cluster.send_from_port(2, [(lanes(), &batch)]);
        cluster.lose_held();
        cluster.pass(2500);
        cluster.connect(&[2, 3]);
        cluster.pass(1000);
        // The port repeats a refused write under the same id, and still as its first attempt.
        let told = cluster.run_from_port(2, &batch);
        cluster.act(2, Action::Delete);
        let duplicate = cluster.begin_of(2, &lanes(), &batch);
        [told, cluster.first_reply(duplicate), cluster.get(2)]
    });
}

#[test]
fn a_write_that_changes_nothing_is_not_answered_before_the_change_that_it_has_seen() {
    shows(Mutant::UnchangedOverDraft, ["refused", "a"], ["0", "a"], |planted| {
        let mut cluster = Cluster::with_key(planted);
        // The first batch fills a message, so that the second can be confirmed without it.
        let large = format!("RPUSH large {}", "s".repeat(BATCH_BYTES_MAX));
        let (first, second) = (cluster.batch_of(&["DEL k", &large]), cluster.batch_of(&["DEL k"]));
        cluster.strips = |motion, _| matches!(motion, Motion::Hold(_));
        let other = address(SectorId(0), 1, NodeId(3), 1);
        let [_, id] = cluster.send_from_port(1, [(other, &first), (lanes(), &second)]);
        let told = cluster.first_reply(id);
        cluster.connect(&[2, 3]);
        [told, cluster.get(2)]
    });
}

#[test]
fn a_leader_that_has_missed_a_seal_does_not_answer_a_write_that_changes_nothing() {
    shows(Mutant::UnchangedAsRead, ["refused"], ["0"], |planted| {
        let mut cluster = Cluster::with_key(planted);
        cluster.hold(|(kind, _, to)| kind == Kind::Other && to == 1);
        cluster.change_table_at(&[2, 3], seal_strong);
        cluster.pass(2 * FENCE_GRACE_MS);
        let batch = cluster.batch_of(&["DEL missing"]);
        [cluster.run_from_port(1, &batch)]
    });
}

#[test]
fn a_leader_that_has_missed_a_seal_cannot_adopt_its_own_refused_frame() {
    shows(Mutant::VoteAfterSeal, ["refused"], ["1"], |planted| {
        let mut cluster = Cluster::with_key(planted);
        cluster.hold(|(kind, _, to)| kind == Kind::Other && to == 1);
        cluster.change_table_at(&[2, 3], seal_strong);
        cluster.pass(2 * FENCE_GRACE_MS);
        let batch = cluster.batch_of(&["INCR counter"]);
        [cluster.run_from_port(1, &batch)]
    });
}

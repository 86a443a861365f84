//! A wrong clock does not decide between two writes of which one has ended before the other began.

use super::*;
use crate::io::Input;
use crate::tests::cluster::CALLER;
use crate::tests::terms;
use gtstore_protocol::types::{RequestId, Stamp, WallMs};
use gtstore_protocol::version::Content;
use gtstore_protocol::wire::client::{ClientRequest, DataRequest, Write};
use gtstore_protocol::wire::local::HTTP_CONN;
use gtstore_protocol::wire::peer::TimeLeft;

const MINUTE_MS: i64 = 60_000;

impl Cluster {
    /// A put whose client's clock is off.
    fn put_off_by(&mut self, error_ms: i64, value: &'static str) -> Write {
        let write = self.new_write(Content::Value(value.into()));
        Write { stamp: Stamp::at(WallMs(write.stamp.wall().0.saturating_add_signed(error_ms))), ..write }
    }

    fn open_caller(&mut self, at: u32, restamps: bool) {
        self.tell(at, Input::Opened { conn: CALLER, sent_us: self.now().mono.0 });
        if restamps {
            self.host(at).node.note_restamping(CALLER);
        }
    }
}

#[test]
fn a_put_from_a_fast_clock_loses_to_a_later_one_that_was_retried() {
    for (restamps, outcome) in [(true, "failed"), (false, "stored")] {
        shows(Mutant::TakeFastStamp, [outcome, "later"], ["stored", "fast"], |planted| {
            let mut cluster = Cluster::of_three(planted);
            cluster.open_caller(1, restamps);
            let fast = cluster.put_off_by(MINUTE_MS, "fast");
            let outcome = cluster.send_write(1, terms(), fast);
            cluster.pass(1000);
            let later = Write { attempt: 1, ..cluster.put_off_by(0, "later") };
            assert_eq!(cluster.send_write(2, terms(), later), "stored");
            [outcome, cluster.fetch(3)]
        });
    }
}

#[test]
fn a_lowered_attempt_that_has_waited_loses_to_the_delete_that_followed_it() {
    shows(Mutant::StampAtArrival, ["missing"], ["fast"], |planted| {
        let mut cluster = Cluster::of_three(planted);
        cluster.open_caller(1, false);
        let (first, sent_us) = (cluster.put_off_by(MINUTE_MS, "fast"), cluster.now().mono.0);
        // The attempt waits in a socket of node 1, which also misses the delete.
        cluster.hold(|message| matches!(message, (Store, 2, 1)));
        cluster.pass(200);
        cluster.remove(2);
        cluster.pass(100);
        cluster.send_frame(
            1,
            sent_us,
            DataRequest::Put { terms: terms(), write: Write { attempt: 1, ..first } },
        );
        cluster.pass(1000);
        [cluster.fetch(3)]
    });
}

#[test]
fn a_port_of_a_node_with_a_slow_clock_stamps_by_the_time_of_the_cluster() {
    shows(Mutant::KeepSlowStamp, ["later"], ["earlier"], |planted| {
        let mut cluster = Cluster::with_fallback(planted);
        cluster.host(1).clock_error_ms = -5000;
        cluster.pass(10_000);
        // The two puts share no node, so only their stamps can order them.
        cluster.connect(&[2, 3]);
        cluster.store(2, "earlier");
        cluster.connect(&[1, 4]);
        cluster.pass(500);
        let request = DataRequest::Put { terms: terms(), write: cluster.put_off_by(-5000, "later") };
        let message = ClientRequest::Data { time_left: TimeLeft { ttl_ms: 2000, sent_us: 0 }, request };
        cluster.tell(1, Input::Client { conn: HTTP_CONN, request: RequestId(0), message });
        cluster.pass(1000);
        cluster.connect(&NODES);
        [cluster.fetch(1)]
    });
}

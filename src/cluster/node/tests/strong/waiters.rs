//! A key's leader wakes no more blocked Redis commands than the key is sure to have elements.

use super::steps::key;
use super::*;
use crate::io::Input;
use gtstore_protocol::types::KeyspaceId;
use gtstore_protocol::wire::local::LocalRequest;
use gtstore_protocol::wire::peer::{Awaited, WaitNote};
use gtstore_values::batch::Head;
use gtstore_values::call::Call;

fn redis(line: &str) -> Action {
    let call = Call::parse(line.split(' ').map(|word| word.to_owned().into()).collect()).unwrap();
    Head::default().run_all(&[call], 1)
}

/// A blocked pop at node `at` enters the key's line, or leaves it if `waited_us` is `None`.
fn note(cluster: &mut Cluster, at: u32, waiter: u64, waited_us: Option<u64>) {
    let (keyspace, awaited) = (KeyspaceId::FIRST_STRONG, Awaited::Element);
    let note = WaitNote { keyspace, key: key(), awaited, waiter, waited_us };
    cluster.tell(at, Input::Local(LocalRequest::Wait(vec![note])));
    cluster.pass(10);
}

#[test]
fn an_element_that_a_committed_pop_has_taken_from_a_locked_key_wakes_nobody() {
    for (push, woken_in_the_end) in [("RPUSH k a b", &[1, 2][..]), ("RPUSH k a b c", &[1, 2, 3])] {
        let mut cluster = Cluster::of_three(Planted::NONE);
        let push = cluster.command(Condition::Always, redis(push));
        let id = cluster.begin(1, &push);
        cluster.until(|cluster| cluster.results.contains_key(&id));
        for (at, waiter) in [(2, 1), (3, 2), (3, 3)] {
            note(&mut cluster, at, waiter, Some(0));
        }
        assert_eq!(cluster.woken, [1]);

        // Waiter 1 pops in a transaction, as for keys of different leaders. It leaves the line before the unlock.
        let run = cluster.run();
        let locked = cluster.lock(1, run, &key(), redis("LPOP k"));
        assert!(cluster.decide(1, run, locked));
        note(&mut cluster, 2, 1, None);
        assert_eq!(cluster.woken, [1, 2], "waiter 3 must not race with waiter 2 for the last element");

        cluster.apply(1, run, &key(), locked);
        assert_eq!(cluster.woken, woken_in_the_end);
    }
}

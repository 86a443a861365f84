//! Who is given up for dead where hosts vanish, and where it is the manager that is cut off.

use super::cluster::{Cluster, EVICT_AFTER, server};
use crate::common::process::Process;
use crate::common::{Timer, wait_until};
use std::time::Duration;

/// What the manager logs of a member that it gives up.
const GIVEN_UP: &str = "has been away for too long";

impl Cluster {
    /// Waits until the nodes of these hosts have connected to the manager twice.
    fn wait_back(&self, hosts: &[usize]) {
        let is_back = |host: &usize| {
            let met = format!("at {} is connected", server(*host));
            self.manager.logged.with(&met).len() > 1
        };
        wait_until("nodes to be back", || hosts.iter().all(is_back).then_some(()));
    }
}

#[test]
fn a_host_that_vanishes_without_a_word_is_given_up_after_the_time_that_was_asked_for() {
    let Some(cluster) = Cluster::new(4) else { return };
    cluster.network.unplug(4);
    cluster.manager.logged.after(GIVEN_UP);
    cluster.wait_well();
}

#[test]
fn nobody_is_given_up_while_the_manager_is_cut_off_nor_when_it_hears_members_again() {
    let Some(mut cluster) = Cluster::new(4) else { return };
    // One connection ends before the others do, and somebody goes on asking the manager.
    cluster.network.hear_only(0, &[], &[1]);
    cluster.manager.logged.after("is no longer connected");
    let cut = Timer::start(EVICT_AFTER + Duration::from_secs(2));
    wait_until("more time than members may be away", || {
        cluster.ask(&["keyspace", "list"]);
        cut.is_over().then_some(())
    });

    // Most are back, and one is not yet. Whatever is due goes with the next table.
    cluster.network.hear_only(0, &[1, 2, 3], &[]);
    cluster.wait_back(&[1, 2, 3]);
    wait_until("a table to be made", || cluster.ask(&["keyspace", "create", "carts"]).then_some(()));

    cluster.network.hear_only(0, &[1, 2, 3, 4], &[]);
    cluster.wait_back(&[4]);
    cluster.wait_well();
    assert_eq!(cluster.manager.logged.with(GIVEN_UP), Vec::<String>::new());
    assert!(cluster.nodes.iter_mut().all(Process::runs));
}

//! A firewall between the servers that forgets their connections.

use super::cluster::Cluster;
use crate::common::gate::stopwatch;
use crate::common::wait_until;
use std::time::Duration;

#[test(timed)]
fn writes_go_on_soon_after_a_firewall_has_forgotten_all_connections() {
    let Some(cluster) = Cluster::new(3) else { return };
    (0..=3).for_each(|host| cluster.network.forget_connections(host));
    let start = stopwatch();
    // Only new connections can bring three copies together.
    let put = ["put", "key", "value", "-w", "3", "--timeout-ms", "500"];
    wait_until("a put", || cluster.ask(&put).then_some(()));
    // The kernel's timer decides this, not the machine's load: 3 s, where clients' connections take 10.
    assert!(start.elapsed() < Duration::from_secs(9), "{:?}", start.elapsed());
}

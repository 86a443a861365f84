//! A large write on slow links. The scripted tests in `src/ports/service/tests/slow_links.rs` have the rules, and this
//! one checks them against real sockets.

use super::cluster::Cluster;
use crate::common::process::Process;
use crate::common::wait_until;

/// The bytes of the large value. Its copies take several times as long as any timeout of a command.
const LARGE: usize = 3 << 20;
const MBIT: u32 = 8;

impl Cluster {
    /// Starts a client on a node's host. It sends the output of a shell command, and prints this many reply lines.
    fn start_redis_client(&self, host: usize, requests: &str, lines: usize) -> Process {
        let addr = self.nodes[host - 1].said.after("Redis protocol at ").replace(':', "/");
        let script =
            format!("exec 3<>/dev/tcp/{addr}; {{ {requests}; }} >&3; head -n {lines} <&3; echo ended");
        self.network.start(host, "bash", &["-c", &script])
    }

    /// Increments a counter in a database, and returns whether that has succeeded.
    fn count_in(&self, host: usize, database: usize) -> bool {
        let client =
            self.start_redis_client(host, &format!(r"printf 'SELECT {database}\r\nINCR count\r\n'"), 2);
        client.said.after("ended");
        client.said.with(":").iter().any(|line| line.starts_with(':'))
    }
}

#[test(timed)]
fn a_large_write_crosses_slow_links_once_while_other_commands_are_served() {
    let Some(cluster) = Cluster::new(3) else { return };
    for (host, database) in [(1, 0), (2, 0), (3, 0), (1, 1), (2, 1), (3, 1)] {
        wait_until("the database to serve", || cluster.count_in(host, database).then_some(()));
    }
    (1..=3).for_each(|host| cluster.network.slow_down(host, MBIT));
    let sent_bytes = || (1..=3).map(|host| cluster.network.sent_bytes(host)).sum::<usize>();
    let before = sent_bytes();

    let set = format!(
        r"printf '*3\r\n$3\r\nSET\r\n$1\r\nk\r\n${LARGE}\r\n'; head -c {LARGE} /dev/zero; printf '\r\n'"
    );
    let large = cluster.start_redis_client(2, &set, 1);
    let mut served = 0;
    wait_until("the large write to end", || {
        assert!(cluster.count_in(1 + served % 3, served % 2), "a small command has failed");
        served += 1;
        large.said.with("ended").pop()
    });

    assert_eq!(large.said.with("+OK").len(), 1, "{:?}", large.said.with(""));
    assert!(served > 5, "only {served} small commands have passed the large one");
    // The value goes to the leader, unless that is its first node, and from there to two owners.
    let copies = (sent_bytes() - before) / LARGE;
    assert!(copies <= 3, "it has crossed a link {copies} times");
    for complaint in ["is down", "does not answer", "wait to be sent"] {
        assert_eq!(
            Vec::from_iter(cluster.nodes.iter().flat_map(|node| node.logged.with(complaint))),
            [""; 0]
        );
    }
}

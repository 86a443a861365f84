//! Hosts on a network of their own: namespaces that a bridge connects, and what the packet filter of each lets
//! through.

use crate::common::process::Process;
use crate::common::tell_left_out;
use std::io::Write;
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicU32, Ordering};

/// Namespaces of one network, removed when it is dropped: after the processes in them.
pub struct Network {
    /// Begins the names of its namespaces: no other test has it, nor another run.
    name: String,
    hosts: usize,
}

/// Runs a command, and says what was wrong with it.
fn run(command: &str, input: &str) -> Result<(), String> {
    let mut words = command.split_whitespace();
    let mut child = Command::new(words.next().unwrap())
        .args(words)
        .stdin(Stdio::piped())
        .stdout(Stdio::null())
        .stderr(Stdio::piped())
        .spawn()
        .map_err(|error| format!("`{command}`: {error}"))?;
    // One that reads nothing may have ended already.
    let _ = child.stdin.take().unwrap().write_all(input.as_bytes());
    let done = child.wait_with_output().unwrap();
    if done.status.success() {
        Ok(())
    } else {
        Err(format!("`{command}`: {}", String::from_utf8_lossy(&done.stderr).trim()))
    }
}

impl Network {
    /// With hosts 0, 1 and so on. None, with a line that says why, where this machine lets us make none.
    pub fn new(hosts: usize) -> Option<Self> {
        static MADE: AtomicU32 = AtomicU32::new(0);
        let name = format!("gtstore-{}-{}", std::process::id(), MADE.fetch_add(1, Ordering::Relaxed));
        let network = Self { name, hosts };
        if let Err(why) = network.add_bridge() {
            tell_left_out(&format!("it takes root, iproute2 and nftables to make hosts: {why}"));
            return None;
        }
        (0..hosts).for_each(|host| network.add_host(host).unwrap());
        Some(network)
    }

    fn add_bridge(&self) -> Result<(), String> {
        let bridge = self.bridge();
        run(&format!("ip netns add {bridge}"), "")?;
        run(&format!("ip netns exec {bridge} nft list ruleset"), "")?;
        run(&format!("ip -n {bridge} link add bridge up type bridge"), "")
    }

    fn add_host(&self, host: usize) -> Result<(), String> {
        let (bridge, namespace, addr) = (self.bridge(), self.namespace(host), addr(host));
        run(&format!("ip netns add {namespace}"), "")?;
        let ends = format!("port{host} type veth peer name eth0 netns {namespace}");
        run(&format!("ip -n {bridge} link add {ends}"), "")?;
        run(&format!("ip -n {bridge} link set port{host} master bridge up"), "")?;
        run(&format!("ip -n {namespace} addr add {addr}/24 dev eth0"), "")?;
        run(&format!("ip -n {namespace} link set eth0 up"), "")?;
        run(&format!("ip -n {namespace} link set lo up"), "")
    }

    fn bridge(&self) -> String {
        format!("{}-bridge", self.name)
    }

    fn namespace(&self, host: usize) -> String {
        format!("{}-{host}", self.name)
    }

    /// A host's cable is pulled.
    pub fn unplug(&self, host: usize) {
        run(&format!("ip -n {} link set eth0 down", self.namespace(host)), "").unwrap();
    }

    /// A host sends at most this many Mbit/s from now on. Its queue holds a second, as that of a poor router does.
    pub fn slow_down(&self, host: usize, mbit: u32) {
        let shape = format!("root tbf rate {mbit}mbit burst 32k latency 1s");
        run(&format!("tc -n {} qdisc replace dev eth0 {shape}", self.namespace(host)), "").unwrap();
    }

    /// The bytes that a host has sent so far.
    pub fn sent_bytes(&self, host: usize) -> usize {
        self.start(host, "cat", &["/sys/class/net/eth0/statistics/tx_bytes"]).said.after("").parse().unwrap()
    }

    /// A host hears these others alone; the rest is dropped without a word. Its connections to those of `reset`
    /// end at once, and it gets no new ones.
    pub fn hear_only(&self, host: usize, heard: &[usize], reset: &[usize]) {
        let accept = |other: &usize| format!("ip saddr {} accept\n", addr(*other));
        let accepts: String = heard.iter().chain(reset).map(accept).collect();
        let reject =
            |other: &usize| format!("ip daddr {} meta l4proto tcp reject with tcp reset\n", addr(*other));
        let rejects: String = reset.iter().map(reject).collect();
        let rules = format!(
            "flush ruleset\n\
             table inet cut {{\n\
             chain input {{\ntype filter hook input priority 0; policy drop\niif lo accept\n{accepts}}}\n\
             chain output {{\ntype filter hook output priority 0\n{rejects}}}\n\
             }}\n"
        );
        run(&format!("ip netns exec {} nft -f -", self.namespace(host)), &rules).unwrap();
    }

    /// A host drops the packets of all connections that there are, without a word. New ones pass: they come from
    /// other ports.
    pub fn forget_connections(&self, host: usize) {
        let inside = format!("ip netns exec {}", self.namespace(host));
        run(&format!("{inside} tee /proc/sys/net/ipv4/ip_local_port_range"), "20000 29999").unwrap();
        let rules = "table inet forgotten {\n\
                     chain input {\ntype filter hook input priority 0\n\
                     tcp sport 32768-60999 drop\ntcp dport 32768-60999 drop\n}\n}\n";
        run(&format!("{inside} nft -f -"), rules).unwrap();
    }

    /// Starts a program on a host.
    pub fn start(&self, host: usize, program: &str, args: &[&str]) -> Process {
        let namespace = self.namespace(host);
        Process::start("ip", &[&["netns", "exec", &namespace, program], args].concat())
    }
}

impl Drop for Network {
    fn drop(&mut self) {
        // Those that were not made are not there.
        for namespace in (0..self.hosts).map(|host| self.namespace(host)).chain([self.bridge()]) {
            let _ = run(&format!("ip netns del {namespace}"), "");
        }
    }
}

/// A host's address.
pub fn addr(host: usize) -> String {
    format!("10.77.0.{}", host + 1)
}

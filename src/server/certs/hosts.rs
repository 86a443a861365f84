//! The names and addresses that a server asks to have in its certificate.

use gtstore_access::certs::check_host;
use gtstore_protocol::limits::certs::HOSTS_MAX;
use gtstore_protocol::text::host_of;
use std::net::IpAddr;

/// Extracts the hosts from a server's advertised `HOST[:PORT]` addresses, in the form that a certificate uses.
pub(crate) fn hosts_of(addrs: impl IntoIterator<Item = String>) -> Vec<String> {
    let host = |addr: String| {
        let host = host_of(&addr).trim_matches(['[', ']']).trim_end_matches('.');
        match host.parse::<IpAddr>().map(|ip| ip.to_canonical()) {
            Ok(ip) => (!ip.is_unspecified()).then(|| ip.to_string()),
            Err(_) => Some(host.to_lowercase()),
        }
    };
    distinct(addrs.into_iter().filter_map(host))
}

/// The hosts for a server's certificate: `wanted`, then the loopback names and this machine's host name.
pub(super) fn own_hosts(wanted: &[String]) -> Vec<String> {
    let machine = machine();
    let local = ["127.0.0.1", "::1", "localhost", &machine].map(str::to_owned);
    let mut hosts = distinct(wanted.iter().cloned().chain(local));
    hosts.truncate(HOSTS_MAX);
    hosts
}

/// This machine's own name; empty if it is not known.
pub(crate) fn machine() -> String {
    gtstore_net::platform::host_name().to_lowercase()
}

/// The valid hosts, each once.
fn distinct(hosts: impl Iterator<Item = String>) -> Vec<String> {
    let mut kept = Vec::new();
    for host in hosts {
        if check_host(&host).is_ok() && !kept.contains(&host) {
            kept.push(host);
        }
    }
    kept
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_is_spelt_as_in_a_certificate() {
        let addrs = [
            "DB1.example.:1",
            "db1.example",
            "0.0.0.0:2",
            "[::]:2",
            "[2001:DB8:0::1]:3",
            "[::ffff:192.0.2.1]:4",
        ];
        assert_eq!(hosts_of(addrs.map(str::to_owned)), ["db1.example", "2001:db8::1", "192.0.2.1"]);
    }
}

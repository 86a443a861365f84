//! A certificate names what its server hands out, and the server answers to all that it names.

use super::give;
use crate::common::cluster::Cluster;
use crate::common::process::Server;
use crate::common::secure::{gtstore, printed, text};
use crate::common::{installed, wait_until};
use crate::http::addr_of;
use std::path::Path;
use std::process::Command;

fn hosts(dir: &Path) -> Vec<String> {
    let all = printed(gtstore(&[], &["certs", "show", text(dir), "-o", "json"], ""));
    let hosts = serde_json::from_str::<serde_json::Value>(&all).unwrap()[0]["hosts"].take();
    serde_json::from_value(hosts).unwrap()
}

#[test]
fn the_managers_console_opens_by_every_name_and_address_in_its_certificate() {
    let Some(curl) = installed("curl") else { return };
    let mut cluster = Cluster::with_certificates(0, 1, |dir| {
        printed(gtstore(
            &[],
            &["certs", "init", text(&dir.join("tls-manager")), "--host", "db1.example"],
            "",
        ));
    });
    cluster.manager.kill();
    cluster.manager.add_args(&["--http", "127.0.0.2:0", "--http-host", "console.example"]);
    cluster.start_all();
    let addr = addr_of(&mut cluster.manager);
    let dir = cluster.tls("manager");
    let status = |url: &str, more: &[&str]| {
        let mut command = Command::new(&curl);
        command.args(["-q", "-sS", "--noproxy", "*", "-o", "/dev/null", "-w", "%{http_code}"]);
        command.arg("--cacert").arg(dir.join("ca.pem")).args(["--connect-to", &format!("::{addr}")]);
        printed(command.args(more).arg(format!("{url}/healthz")).output().unwrap())
    };
    let named = hosts(&dir);
    assert!(
        ["db1.example", "console.example", "127.0.0.2"].iter().all(|host| named.contains(&(*host).into()))
    );
    for host in named.iter().filter(|host| !host.contains(':')) {
        assert_eq!(status(&format!("https://{host}"), &[]), "200", "{host}");
    }
    assert_eq!(status("https://other.example", &["--insecure"]), "421");
    assert_eq!(status("http://db1.example", &[]), "421", "without TLS nothing proves the name");
}

#[test]
fn a_nodes_certificate_follows_the_addresses_that_it_hands_out() {
    let cluster = Cluster::secure(0, 1);
    let (invitation, dir) =
        (cluster.ok(&["certs", "invite", "node", "n1", "--host", "given.example"]), cluster.tls("n1"));
    let start = |args: &[&str]| {
        let mut node = Server::storage(&cluster.path("n1"), &[&["--tls", text(&dir)], args].concat());
        give(&mut node, &invitation);
        node.start(Some(&cluster.manager.addr()));
        node
    };
    let examples = || {
        let mut hosts = hosts(&dir);
        hosts.retain(|host| host.ends_with(".example") || host == "127.0.0.2");
        hosts.sort();
        hosts
    };
    let first = start(&["--advertise-redis", "cache1.example:1", "--http-host", "web1.example"]);
    assert_eq!(examples(), ["cache1.example", "given.example", "web1.example"]);
    drop(first);

    let _second = start(&["--advertise-redis", "cache2.example:1", "--http", "127.0.0.2:0"]);
    let wanted = ["127.0.0.2", "cache2.example", "given.example"];
    wait_until("a certificate for the new addresses", || (examples() == wanted).then_some(()));
}

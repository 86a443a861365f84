//! nginx and HAProxy in front of a cluster, with the settings of `docs/deploy.md` and with their own defaults.
//!
//! Left out, and said so, where the proxy is not installed.

use super::addr_of;
use super::client::{Answer, Http};
use crate::common::cluster::Cluster;
use crate::common::process::{Port, Process};
use crate::common::{PATIENCE, Timer, block_of, installed, wait_until};
use std::collections::BTreeSet;
use std::net::TcpStream;
use tempfile::TempDir;

const NODE_ARGS: [&str; 2] = ["--http-host", "store.example,gtstore"];

/// A running proxy.
struct Proxy {
    _process: Process,
    port: Port,
    _dir: TempDir,
}

/// Replaces the example's addresses by those of the nodes and of the proxy.
fn placed(settings: &str, cluster: &mut Cluster, listen: (&str, &str)) -> String {
    let nodes = (1..).zip(&mut cluster.nodes).map(|(at, node)| (format!("10.0.0.{at}:8401"), addr_of(node)));
    nodes.chain([(listen.0.to_owned(), listen.1.to_owned())]).fold(settings.to_owned(), |text, (old, new)| {
        assert!(text.contains(&old), "the settings lack {old}");
        text.replace(&old, &new)
    })
}

impl Proxy {
    fn nginx(program: &str, settings: &str, cluster: &mut Cluster) -> Self {
        let (dir, port) = (tempfile::tempdir().unwrap(), Port::any());
        let settings = placed(settings, cluster, ("listen 80", &format!("listen {}", port.addr())));
        let kinds = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"];
        let folders = kinds.map(|kind| format!("{kind}_temp_path {kind};")).concat();
        let whole = format!(
            "daemon off; master_process off; pid pid; error_log stderr; events {{}}\n\
             http {{ access_log off; {folders}\n{settings} }}"
        );
        std::fs::write(dir.path().join("conf"), whole).unwrap();
        Self::started(Process::start(program, &["-p", dir.path().to_str().unwrap(), "-c", "conf"]), port, dir)
    }

    fn haproxy(program: &str, settings: &str, cluster: &mut Cluster) -> Self {
        let (dir, port) = (tempfile::tempdir().unwrap(), Port::any());
        let settings = placed(settings, cluster, ("bind :80", &format!("bind {}", port.addr())));
        let file = dir.path().join("conf");
        std::fs::write(&file, settings).unwrap();
        Self::started(Process::start(program, &["-db", "-n", "100", "-f", file.to_str().unwrap()]), port, dir)
    }

    fn started(process: Process, port: Port, dir: TempDir) -> Self {
        wait_until("the proxy's port", || TcpStream::connect(port.addr()).ok());
        Self { _process: process, port, _dir: dir }
    }

    fn host(&self) -> String {
        format!("store.example:{}", self.port.number())
    }

    /// Sends a request under the public name. `rest` follows the `Host` line.
    fn send(&self, line: &str, rest: &[u8]) -> Http {
        let mut http = Http::to(&self.port.addr());
        http.send(&[format!("{line} HTTP/1.1\r\nHost: {}\r\n", self.host()).as_bytes(), rest].concat());
        http
    }

    fn ask(&self, line: &str, headers: &str, body: &[u8]) -> Answer {
        let head = format!("{headers}Content-Length: {}\r\n\r\n", body.len());
        self.send(line, &[head.as_bytes(), body].concat()).answer(line.split(' ').next().unwrap())
    }
}

fn keys_and_values_pass_unchanged(proxy: &Proxy, cluster: &Cluster) {
    let (large, long) = (vec![7; 1 << 20], "%C3%A9".repeat(512));
    for (path, key, value) in [
        ("a%2Fb//c%20d", "a/b//c d".to_owned(), &b"v"[..]),
        ("?key=a%00b", "a\0b".to_owned(), b""),
        (&long, "é".repeat(512), &large),
    ] {
        assert_eq!(proxy.ask(&format!("PUT /v1/kv/{path}"), "", value).status, 200, "{path}");
        assert!(cluster.store().get(key).unwrap().value().unwrap()[..] == *value, "{path}");
        assert!(proxy.ask(&format!("GET /v1/kv/{path}"), "", b"").body == value, "{path}");
    }
    let chunks = b"Transfer-Encoding: chunked\r\n\r\n2\r\nab\r\n1\r\nc\r\n0\r\n\r\n";
    assert_eq!(proxy.send("PUT /v1/kv/k", chunks).answer("PUT").status, 200);
    assert_eq!(proxy.send("PUT /v1/kv/k", b"\r\n").answer("PUT").status, 411);
    assert_eq!(proxy.ask("GET /v1/kv/k", "", b"").text(), "abc");
    let unknown = proxy.ask("HEAD /v1/kv/k?keyspace=x", "", b"");
    assert_eq!(unknown.header("x-gtstore-code").as_deref(), Some("unknown_keyspace"));
    let node = |_| proxy.ask("GET /v1/about", "", b"").json()["node"].as_u64();
    wait_until("all nodes to be asked", || {
        ((0..6).map(node).collect::<BTreeSet<_>>().len() == 3).then_some(())
    });
}

fn the_page_and_large_batches_pass_and_other_sites_do_not(proxy: &Proxy) {
    let put = format!(r#"{{"op":"put","key":"large","value":"{}"}}"#, "v".repeat(900_000));
    let batch = format!(r#"{{"operations":[{put},{put}]}}"#);
    assert_eq!(proxy.ask("POST /v1/batch", "", batch.as_bytes()).status, 200);
    assert_eq!(proxy.ask("GET /", "", b"").status, 200);
    for (origin, status) in [(proxy.host(), 200), ("other.example".to_owned(), 403)] {
        let headers = format!("Origin: http://{origin}\r\nX-GTStore-Page: 1\r\n");
        assert_eq!(proxy.ask("PUT /v1/kv/k", &headers, b"v").status, status, "{origin}");
    }
    let mut http = Http::to(&proxy.port.addr());
    http.send(b"GET /v1/kv/k HTTP/1.1\r\nHost: rebound.example\r\n\r\n");
    assert_eq!(http.answer("GET").status, 421);
}

/// Kills a node while clients listen at all three. A buffered stream would tell nothing before the read times out.
fn events_arrive_and_requests_pass_by_a_dead_node(proxy: &Proxy, cluster: &mut Cluster) {
    let mut listeners = [(); 3].map(|()| {
        let mut http = proxy.send("GET /v1/events", b"\r\n");
        http.line_with("retry: 1000");
        http
    });
    let patience = Timer::start(PATIENCE);
    cluster.nodes[2].kill();
    let hears = |http: &mut Http| {
        let lines = std::iter::repeat_with(|| http.line());
        let is_open = |line: &String| !line.is_empty() && line != "0\r\n";
        lines.take_while(is_open).any(|line| {
            assert!(!patience.is_over(), "no event tells of the dead node");
            line.contains("is down")
        })
    };
    assert_eq!(listeners.iter_mut().map(hears).filter(|&heard| heard).count(), 2);
    for _ in 0..6 {
        assert_eq!(proxy.ask("PUT /v1/kv/k", "", b"v").status, 200);
    }
}

fn serves_everything(proxy: &Proxy, cluster: &mut Cluster) {
    keys_and_values_pass_unchanged(proxy, cluster);
    the_page_and_large_batches_pass_and_other_sites_do_not(proxy);
    events_arrive_and_requests_pass_by_a_dead_node(proxy, cluster);
}

#[test]
fn nginx_works_with_the_settings_of_the_docs() {
    let Some(program) = installed("nginx") else { return };
    let mut cluster = Cluster::with_node_args(3, 3, &NODE_ARGS);
    let proxy = Proxy::nginx(&program, &block_of("deploy.md", "nginx"), &mut cluster);
    serves_everything(&proxy, &mut cluster);
}

#[test]
fn haproxy_works_with_the_settings_of_the_docs() {
    let Some(program) = installed("haproxy") else { return };
    let mut cluster = Cluster::with_node_args(3, 3, &NODE_ARGS);
    let proxy = Proxy::haproxy(&program, &block_of("deploy.md", "haproxy"), &mut cluster);
    serves_everything(&proxy, &mut cluster);
}

/// By default it speaks HTTP/1.0, sends the upstream's name as `Host`, and buffers responses.
#[test]
fn nginx_works_for_programs_with_its_defaults() {
    let Some(program) = installed("nginx") else { return };
    let mut cluster = Cluster::with_node_args(3, 3, &NODE_ARGS);
    let settings = "upstream gtstore { server 10.0.0.1:8401; server 10.0.0.2:8401; server 10.0.0.3:8401; }
                    server { listen 80; location / { proxy_pass http://gtstore; } }";
    let proxy = Proxy::nginx(&program, settings, &mut cluster);
    keys_and_values_pass_unchanged(&proxy, &cluster);
    events_arrive_and_requests_pass_by_a_dead_node(&proxy, &mut cluster);
}

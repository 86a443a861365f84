//! How clients that know only one master outlive its node: through Sentinel, or behind HAProxy.

use super::client::{Client, Value, addr_of, encode};
use crate::common::cluster::Cluster;
use crate::common::process::{Port, Process, Server};
use crate::common::secure::{gtstore, printed};
use crate::common::{Timer, block_of, installed, wait_until};
use crate::http::addr_of as http_addr_of;
use crate::http::client::Http;
use gtstore::client::Target;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

const NODE_ARGS: [&str; 3] = ["--sentinel", "127.0.0.1", "--allow-fault-injection"];

/// A connection to the port of a node that is only a sentinel.
fn sentinel(cluster: &mut Cluster, at: usize) -> Client {
    Client::connect(&cluster.nodes[at].process().said.after(": Sentinel at ")).unwrap()
}

/// The master's address, if the node names one.
fn named(client: &mut Client) -> Option<String> {
    // The other commands would end the connection if it names none.
    let masters = client.run("SENTINEL MASTERS");
    let Value::Array(fields) = masters.items().first()? else { return None };
    Some(format!("{}:{}", fields[3].text(), fields[5].text()))
}

/// Waits until these nodes name the first of them, and returns its position. They may agree on another for a moment.
fn agreed(cluster: &mut Cluster, nodes: &[usize]) -> usize {
    let mut clients: Vec<_> = nodes.iter().map(|&at| Client::of(&mut cluster.nodes[at])).collect();
    let first = Some(addr_of(&mut cluster.nodes[nodes[0]]));
    wait_until("one master", || clients.iter_mut().all(|client| named(client) == first).then_some(nodes[0]))
}

fn id_of(node: &mut Server) -> u32 {
    node.process().said.after(": node ").split(' ').next().unwrap().parse().unwrap()
}

fn failover(cluster: &Cluster, args: &[&str]) -> std::process::Output {
    gtstore(&[("GTSTORE_MANAGER", &cluster.manager.addr())], &[&["cluster", "failover"], args].concat(), "")
}

/// Three nodes with a key in database 0, their master, and the two others in the order in which they succeed it.
fn serving() -> (Cluster, usize, Vec<usize>) {
    let mut cluster = Cluster::with_node_args(3, 3, &NODE_ARGS);
    assert_eq!(Client::of(&mut cluster.nodes[0]).ask("SET kept yes"), "OK");
    cluster.await_table();
    let table = wait_until("the manager's table", || cluster.store().table(Target::Manager).ok());
    let ids: Vec<u32> = cluster.nodes.iter_mut().map(id_of).collect();
    let leaders = table.sectors[0].leaders(table.keyspace("redis-0").unwrap().0, 3);
    let order: Vec<usize> = leaders.map(|node| ids.iter().position(|&id| id == node.0).unwrap()).collect();
    let master = agreed(&mut cluster, &order);
    (cluster, master, order[1..].to_vec())
}

/// Subscribers at both ports of these nodes.
fn listeners(cluster: &mut Cluster, nodes: &[usize]) -> Vec<Client> {
    let both = |&at: &usize| [sentinel(cluster, at), Client::of(&mut cluster.nodes[at])];
    let mut clients: Vec<_> = nodes.iter().flat_map(both).collect();
    for client in &mut clients {
        assert_eq!(client.ask("SUBSCRIBE +switch-master"), r#"["subscribe", "+switch-master", 1]"#);
    }
    clients
}

/// Checks that the next message of each listener tells of this switch.
fn all_hear(listeners: &mut [Client], old: &str, new: &str) {
    let [old, new] = [old, new].map(|addr| addr.replace(':', " "));
    for listener in listeners {
        assert_eq!(listener.receive().unwrap().items()[2].text(), format!("mymaster {old} {new}"));
    }
}

#[test(story, timed)]
fn a_death_gives_one_switch_to_a_master_that_has_the_data() {
    let (mut cluster, master, others) = serving();
    let (mut listeners, old) = (listeners(&mut cluster, &others), addr_of(&mut cluster.nodes[master]));
    cluster.nodes[master].kill();
    let next = agreed(&mut cluster, &others);
    let new = addr_of(&mut cluster.nodes[next]);
    assert_eq!(Client::connect(&new).unwrap().ask("GET kept"), "\"yes\"");
    all_hear(&mut listeners, &old, &new);

    // The next message is that of the node's return, so the death has had no second one.
    cluster.start_node(master);
    let back = addr_of(&mut cluster.nodes[master]);
    all_hear(&mut listeners, &new, &back);
}

#[test(timed)]
fn a_master_that_was_paused_does_not_run_what_its_clients_have_given_up() {
    let (mut cluster, master, others) = serving();
    let (mut listeners, old) = (listeners(&mut cluster, &others), addr_of(&mut cluster.nodes[master]));
    let [mut writer, mut worker, mut patient] = [(); 3].map(|()| Client::connect(&old).unwrap());
    for client in [&mut writer, &mut worker, &mut patient] {
        assert_eq!(client.ask("PING"), "PONG");
    }
    let http_addr = http_addr_of(&mut cluster.nodes[master]);
    let mut idle = Http::to(&http_addr);
    assert_eq!(idle.get("/healthz").status, 200);
    cluster.nodes[master].process().signal("STOP");
    let stall = Timer::start(Duration::from_secs(3));
    let stat = format!("/proc/{}/stat", cluster.nodes[master].pid().unwrap());
    wait_until("the stop", || std::fs::read_to_string(&stat).unwrap().contains(") T ").then_some(()));
    writer.send(&encode(&["SET", "kept", "outdated"])).unwrap();
    worker.send(&encode(&["BRPOP", "jobs", "0"])).unwrap();
    patient.send(&encode(&["SET", "kept", "awaited"])).unwrap();
    // More than one turn accepts, so that some are still in the accept queue when the node notices its stall.
    let mut queued: Vec<_> = (0..100).map(|_| Client::connect(&old).unwrap()).collect();
    queued.iter_mut().for_each(|client| client.send(&encode(&["SET", "kept", "queued"])).unwrap());
    drop((writer, worker));

    let next = agreed(&mut cluster, &others);
    let mut client = Client::of(&mut cluster.nodes[next]);
    assert_eq!([client.ask("SET kept newer"), client.ask("LPUSH jobs one")], ["OK", "1"]);
    let new = addr_of(&mut cluster.nodes[next]);
    all_hear(&mut listeners, &old, &new);
    stall.wait_out();
    cluster.nodes[master].process().signal("CONT");
    for client in queued.iter_mut().chain([&mut patient]) {
        assert!(client.receive().is_err());
    }
    assert_eq!(idle.line(), "", "an HTTP request may still be on its way");
    wait_until("the node's return", || {
        let reply = Client::connect(&old).ok()?.call(&["SET", "back", "yes"]).ok()?;
        (reply.to_string() == "OK").then_some(())
    });
    assert_eq!(Http::to(&http_addr).get("/healthz").status, 200);
    assert_eq!([client.ask("GET kept"), client.ask("LLEN jobs")], ["\"newer\"", "1"]);
}

#[test(timed)]
fn a_master_that_is_cut_off_names_nobody_and_closes_its_clients() {
    let (mut cluster, master, others) = serving();
    let (mut listeners, old) = (listeners(&mut cluster, &others), addr_of(&mut cluster.nodes[master]));
    let [mut writer, mut worker] = [(); 2].map(|()| Client::connect(&old).unwrap());
    worker.send(&encode(&["BRPOP", "jobs", "0"])).unwrap();
    let id = id_of(&mut cluster.nodes[master]);
    let rest: Vec<u32> = (1..=3).filter(|&other| other != id).collect();
    let body = format!(r#"{{"partition": [[{id}], {rest:?}]}}"#);
    let mut http = Http::to(&http_addr_of(&mut cluster.nodes[master]));
    assert_eq!(http.ask("PUT", "/v1/cluster/faults", "", body.as_bytes()).status, 200);

    let mut apart = sentinel(&mut cluster, master);
    wait_until("a node that knows that it is alone", || named(&mut apart).is_none().then_some(()));
    for client in [&mut writer, &mut worker] {
        assert_eq!(client.receive().unwrap_err().kind(), std::io::ErrorKind::UnexpectedEof);
    }
    let next = agreed(&mut cluster, &others);
    assert_eq!(Client::of(&mut cluster.nodes[next]).ask("GET kept"), "\"yes\"");
    let new = addr_of(&mut cluster.nodes[next]);
    all_hear(&mut listeners, &old, &new);
}

#[test(alone)]
fn a_master_that_is_stopped_in_order_loses_no_popped_job() {
    const JOBS: usize = 20_000;
    let (mut cluster, master, others) = serving();
    let mut client = Client::of(&mut cluster.nodes[others[0]]);
    assert_eq!(client.ask(&format!("RPUSH jobs{}", " job".repeat(JOBS))), JOBS.to_string());
    let (addr, taken) = (addr_of(&mut cluster.nodes[master]), AtomicUsize::new(0));
    std::thread::scope(|scope| {
        for mut worker in [(); 8].map(|()| Client::connect(&addr).unwrap()) {
            let taken = &taken;
            scope.spawn(move || {
                while let Ok(reply) = worker.call(&["BRPOP", "jobs", "0"]) {
                    assert_eq!(reply.to_string(), r#"["jobs", "job"]"#);
                    taken.fetch_add(1, Ordering::Relaxed);
                }
            });
        }
        wait_until("busy workers", || (taken.load(Ordering::Relaxed) > 16).then_some(()));
        cluster.nodes[master].stop();
    });
    assert_eq!(client.ask("LLEN jobs"), (JOBS - taken.into_inner()).to_string());
}

#[test]
fn in_a_secure_cluster_a_sentinel_needs_a_login_but_no_right() {
    let mut cluster = Cluster::secure(1, 1);
    cluster.ok(&["security", "close", "--allow-plain"]);
    let password = "a long enough password";
    printed(cluster.run_as(&cluster.admin(), &["user", "add", "ann", "--password-stdin"], password));
    cluster.nodes[0].stop();
    cluster.nodes[0].add_args(&NODE_ARGS);
    cluster.start_node(0);
    cluster.settle();

    let (mut apart, mut redis) = (sentinel(&mut cluster, 0), Client::of(&mut cluster.nodes[0]));
    for client in [&mut apart, &mut redis] {
        for command in ["SENTINEL MASTERS", "SUBSCRIBE +switch-master"] {
            assert!(client.ask(command).starts_with("-NOAUTH"), "{command}");
        }
        assert_eq!(client.call(&["AUTH", "ann", password]).unwrap().to_string(), "OK");
        assert_eq!(named(client), Some(addr_of(&mut cluster.nodes[0])));
    }
    assert!(redis.ask("PSUBSCRIBE *").starts_with("-NOPERM"));
    assert_eq!(apart.ask("PSUBSCRIBE *"), r#"["psubscribe", "*", 1]"#);
    assert!(redis.ask("SUBSCRIBE +switch-master +replica-reconf-done").starts_with("[\"subscribe\""));
}

#[test]
fn a_sentinel_without_a_login_names_the_master_and_does_nothing_that_needs_a_right() {
    let mut cluster = Cluster::secure(1, 1);
    cluster.ok(&["security", "close", "--allow-plain"]);
    cluster.nodes[0].stop();
    cluster.nodes[0].add_args(&["--sentinel", "127.0.0.1", "--sentinel-login", "off"]);
    cluster.start_node(0);
    cluster.settle();

    let mut apart = sentinel(&mut cluster, 0);
    assert_eq!(named(&mut apart), Some(addr_of(&mut cluster.nodes[0])));
    assert!(apart.ask("HELLO 2").contains("sentinel"));
    for command in ["SENTINEL FAILOVER mymaster", "CLIENT LIST", "ACL USERS", "CLIENT TRACKING ON BCAST"] {
        assert!(apart.ask(command).starts_with("-NOAUTH"), "{command}");
    }
    assert_eq!(apart.ask("PSUBSCRIBE *"), r#"["psubscribe", "*", 1]"#);
    assert!(Client::of(&mut cluster.nodes[0]).ask("SENTINEL MASTERS").starts_with("-NOAUTH"));
}

#[test(timed)]
fn the_master_is_moved_under_load_and_every_increment_counts_once() {
    let (mut cluster, master, others) = serving();
    let (mut listeners, old) = (listeners(&mut cluster, &others), addr_of(&mut cluster.nodes[master]));
    let (id, count, ends) = (id_of(&mut cluster.nodes[master]), AtomicUsize::new(0), AtomicBool::new(false));
    let writers: Vec<_> = cluster.nodes.iter_mut().map(Client::of).collect();
    let goes_on = || {
        let before = count.load(Ordering::Relaxed);
        wait_until("more increments", || (count.load(Ordering::Relaxed) > before + 30).then_some(()));
    };
    let moves = |cluster: &mut Cluster, listeners: &mut [Client]| {
        goes_on();
        assert_eq!(sentinel(cluster, others[1]).ask("SENTINEL FAILOVER mymaster"), "OK");
        let new = addr_of(&mut cluster.nodes[others[0]]);
        all_hear(listeners, &old, &new);
        goes_on();
        let said = printed(failover(cluster, &["--to", &id.to_string(), "-o", "plain"]));
        assert_eq!(said.trim_end(), format!("OK\tredis-0\t{id}"));
        all_hear(listeners, &new, &old);
        goes_on();
    };
    std::thread::scope(|scope| {
        for mut writer in writers {
            let (count, ends) = (&count, &ends);
            scope.spawn(move || {
                while !ends.load(Ordering::Relaxed) {
                    assert!(writer.ask("INCR n").parse::<usize>().is_ok());
                    count.fetch_add(1, Ordering::Relaxed);
                }
            });
        }
        let outcome = catch_unwind(AssertUnwindSafe(|| moves(&mut cluster, &mut listeners)));
        ends.store(true, Ordering::Relaxed);
        outcome.unwrap();
    });
    assert_eq!(Client::connect(&old).unwrap().ask("INCRBY n 0"), count.into_inner().to_string());

    others.iter().for_each(|&at| cluster.nodes[at].kill());
    let is_refused = || failover(&cluster, &[]).status.code() == Some(4);
    wait_until("a refusal", || is_refused().then_some(()));
}

#[test]
fn haproxy_with_the_settings_of_the_docs_leads_past_a_dead_node() {
    let Some(program) = installed("haproxy") else { return };
    let (mut cluster, port) = (Cluster::new(3, 3), Port::any());
    let mut settings = block_of("sentinel.md", "haproxy").replace(":6379", &port.addr());
    for (number, node) in (1..).zip(&mut cluster.nodes) {
        let (old, http) = (format!("db{number}:7379 port 8401"), http_addr_of(node));
        assert!(settings.contains(&old), "the settings lack {old}");
        settings =
            settings.replace(&old, &format!("{} port {}", addr_of(node), http.rsplit_once(':').unwrap().1));
    }
    let file = cluster.path("haproxy.cfg");
    std::fs::write(&file, settings).unwrap();
    let _proxy = Process::start(&program, &["-db", "-n", "100", "-f", file.to_str().unwrap()]);
    // Each connection asks for its node's process, so that the test knows where it has landed.
    let connect = || {
        let mut client = Client::connect(&port.addr()).ok()?;
        let info = client.call(&["INFO", "server"]).ok()?.text();
        Some((client, info.split_once("process_id:")?.1.lines().next()?.to_owned()))
    };

    let (mut client, paused) = wait_until("the proxy", connect);
    assert_eq!(client.ask("INCR visits"), "1");
    let at = cluster.nodes.iter().position(|node| node.pid().as_ref() == Some(&paused)).unwrap();
    cluster.nodes[at].process().signal("STOP");
    assert_eq!(
        client.receive().unwrap_err().kind(),
        std::io::ErrorKind::UnexpectedEof,
        "the proxy closes it"
    );
    cluster.nodes[at].kill();
    for visits in 2..8 {
        assert_eq!(connect().unwrap().0.ask("INCR visits"), visits.to_string());
    }
}

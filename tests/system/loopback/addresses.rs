//! Addresses for clients, and mistakes with addresses.

use crate::common::cluster::{Cluster, status_of};
use crate::common::process::{Port, Process};
use crate::common::wait_until;
use crate::http::client::Http;
use gtstore::client::{ClientReply, ClientRequest, Store, Target};
use gtstore_protocol::types::Epoch;
use gtstore_protocol::wire::decode_table;

/// Runs the command line. Returns its exit code, and waits until it has printed `text` on either stream.
fn tells(args: &[&str], text: &str) -> Option<i32> {
    let mut process = Process::start(env!("CARGO_BIN_EXE_gtstore"), args);
    let code = process.wait().code();
    wait_until(text, || process.said.with(text).into_iter().chain(process.logged.with(text)).next());
    code
}

/// The node's address as the server at `addr` gives it to clients: in its contacts, its status and its table.
fn told_by(addr: &str) -> [String; 3] {
    let mut store = Store::connect(addr).unwrap();
    let mut ask = |request| store.ask(Target::Any, request).unwrap();
    let ClientReply::Contact(contact) = ask(ClientRequest::Contact) else { panic!("no contacts") };
    let ClientReply::Status(status) = ask(ClientRequest::Status) else { panic!("no status") };
    let table = ask(ClientRequest::Table { known: Epoch(0) });
    // This client reads levels. A released one has no capabilities.
    let ClientReply::Table(bytes) = table.within(|| 0).unwrap_or(table) else { panic!("no table") };
    assert_eq!(bytes[..2], [4, 0], "released clients read format 4");
    let member = decode_table(bytes).unwrap().members.pop_first().unwrap().1;
    [contact.nodes[0].1.clone(), status.nodes[0].addr.clone(), member.addr]
}

#[test]
fn clients_are_given_the_address_for_them_and_servers_keep_to_the_other() {
    // Nothing listens there, so whatever succeeds has not used it.
    let outer = Port::any();
    let mut cluster = Cluster::with_node_args(1, 1, &["--advertise-clients", &outer.addr()]);
    let (manager, node) = (cluster.manager.addr(), cluster.nodes[0].addr());
    for server in [&manager, &node] {
        assert_eq!(told_by(server), [(); 3].map(|()| outer.addr()));
    }
    let http = cluster.manager.process().said.after("HTTP at http://");
    assert_eq!(Http::to(http.trim_end_matches('/')).ask("PUT", "/v1/kv/key", "", b"value").status, 200);
    assert_eq!(tells(&["get", "key", "-m", &manager], &outer.addr()), Some(4));

    // The node that was named is used.
    assert_eq!(tells(&["get", "key", "-m", &node], "value"), Some(0));
    assert_eq!(tells(&["get", "key", "-m", &format!("{manager},{node}")], "value"), Some(0));
    assert_eq!(tells(&["export", "-", "-m", &node], "value"), Some(0));

    // The address is in the table, and goes with the option.
    cluster.kill_all();
    cluster.manager.start(None);
    assert_eq!(status_of(&manager).unwrap().nodes[0].addr, outer.addr());
    let dir = cluster.nodes[0].dir.clone();
    cluster.nodes.clear();
    cluster.add_node_in(&dir, &[]);
    let plain = cluster.nodes[0].addr();
    for server in [&manager, &plain] {
        wait_until("the plain address", || status_of(server).filter(|status| status.nodes[0].addr == plain));
    }
}

#[test]
fn a_node_with_the_address_of_one_that_runs_is_refused() {
    let mut cluster = Cluster::new(1, 1);
    let taken = cluster.nodes[0].addr();
    cluster.add_node(&["--advertise", &taken]);
    let second = cluster.nodes[1].process();
    second.logged.after(&format!("node 1 runs, and advertises {taken} too"));
    assert_eq!(second.wait().code(), Some(1));
    assert_eq!(tells(&["health", "-m", &cluster.manager.addr()], "the one node is up"), Some(0));
}

#[test]
fn the_http_port_in_the_wrong_place_is_told_as_that() {
    let mut cluster = Cluster::new(1, 1);
    let url = cluster.manager.process().said.after("HTTP at ");
    let http = url.trim_start_matches("http://").trim_end_matches('/');
    assert_eq!(tells(&["get", "key", "-m", http], "it answers in HTTP"), Some(4));
    assert_eq!(tells(&["get", "key", "-m", &url], "is a URL"), Some(2));
    cluster.nodes[0].kill();
    cluster.nodes[0].launch(Some(http));
    cluster.nodes[0].process().logged.after("it answers in HTTP");

    let answer = Http::to(&cluster.manager.addr()).get("/");
    assert!(answer.status == 400 && answer.text().contains("--http"), "{answer:?}");
}

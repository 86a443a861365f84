//! A change that the manager has made is never reported as not done, even if its reply is lost.

use crate::common::cluster::Cluster;
use crate::common::secure::{gtstore, text};
use std::io::{self, Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::process::Output;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::thread;

/// Passes the manager's bytes to a client. A connection from before the change is cut at its first bytes after it.
fn pass_replies(
    mut manager: &TcpStream,
    mut client: &TcpStream,
    is_cut: impl Fn() -> bool,
) -> io::Result<()> {
    let mut bytes = [0; 65_536];
    loop {
        let count = manager.read(&mut bytes)?;
        if count == 0 || is_cut() {
            return Ok(());
        }
        client.write_all(&bytes[..count])?;
    }
}

/// Runs a change through this many proxies, which lose its reply and then call `meanwhile`. The change must take
/// the name in its third word off the list of its first.
fn run_through(cluster: &Cluster, proxies: usize, change: &[&str], meanwhile: impl Fn() + Sync) -> Output {
    let listeners: Vec<_> = (0..proxies).map(|_| TcpListener::bind("127.0.0.1:0").unwrap()).collect();
    let addrs: Vec<_> = listeners.iter().map(|it| it.local_addr().unwrap().to_string()).collect();
    let (manager, admin, is_over) = (cluster.manager.addr(), cluster.admin(), AtomicBool::new(false));
    let run = |addrs: &str, args: &[&str]| {
        let env = [("GTSTORE_MANAGER", addrs), ("GTSTORE_TLS", text(&admin))];
        gtstore(&env, &[&["--timeout-ms", "20000"], args].concat(), "")
    };
    let is_done =
        || !String::from_utf8_lossy(&run(&manager, &[change[0], "list"]).stdout).contains(change[2]);
    thread::scope(|scope| {
        for listener in &listeners {
            scope.spawn(|| {
                for client in listener.incoming().flatten().take_while(|_| !is_over.load(SeqCst)) {
                    let (is_early, server) = (!is_done(), TcpStream::connect(&manager).unwrap());
                    let (mut from, mut to) = (client.try_clone().unwrap(), server.try_clone().unwrap());
                    scope.spawn(move || (io::copy(&mut from, &mut to), to.shutdown(Shutdown::Both)));
                    // Either side may have closed already.
                    let _ = pass_replies(&server, &client, || is_early && is_done());
                    if is_early && is_done() {
                        meanwhile();
                    }
                    let _ = client.shutdown(Shutdown::Both);
                }
            });
        }
        let output = run(&addrs.join(","), change);
        is_over.store(true, SeqCst);
        addrs.iter().for_each(|addr| drop(TcpStream::connect(addr)));
        assert!(is_done(), "{output:?}");
        output
    })
}

#[test]
fn a_dropped_user_whose_reply_is_lost_has_an_unknown_outcome() {
    let cluster = Cluster::secure(1, 1);
    // With a second address, the command is repeated there and finds no such user.
    for proxies in [2, 1] {
        cluster.ok(&["user", "add", "doomed"]);
        let output = run_through(&cluster, proxies, &["user", "drop", "doomed"], || ());
        assert_eq!(output.status.code(), Some(5), "{output:?}");
    }
    assert_eq!(cluster.run(&["user", "drop", "doomed"]).status.code(), Some(3));
}

#[test]
fn a_rename_whose_repeat_is_refused_has_an_unknown_outcome() {
    let cluster = Cluster::secure(1, 1);
    let (manager, admin) = (cluster.manager.addr(), cluster.admin());
    let env = [("GTSTORE_MANAGER", manager.as_str()), ("GTSTORE_TLS", text(&admin))];
    cluster.ok(&["keyspace", "create", "former"]);
    let delete = || drop(gtstore(&env, &["keyspace", "delete", "latter", "--yes"], ""));
    let output = run_through(&cluster, 2, &["keyspace", "rename", "former", "latter"], delete);
    assert_eq!(output.status.code(), Some(5), "{output:?}");
}

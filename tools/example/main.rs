//! `gtstore-social`: a small social network, as an example of a program on `gtstore::client`.
//!
//! This file has the options and the start. Read on in this order:
//!
//! | file | owns |
//! |---|---|
//! | `network.rs` | the keys, and changes of them as transactions |
//! | `sign_ups.rs` | unique names, with one transaction for several sign-ups |
//! | `web.rs` | the routes, and who may call them |
//! | `changes.rs` | the watch that keeps open pages up to date |
//! | `erasure.rs` | "erase me", which outlives a crash |
//! | `samples.rs` | the data of `--seed` |
//! | `page/` | what runs in the browser |
//!
//! All state is in the cluster, so several copies of the program can run, and each may be killed at any time.

#![allow(clippy::print_stdout, clippy::print_stderr, reason = "a program reports to its user")]

mod changes;
mod erasure;
mod network;
mod samples;
mod sign_ups;
mod web;

use gtstore::client::{Credentials, Durability, Error, ErrorKind, Reason, SharedStore, Store, StoreOptions};
use network::Network;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use signal_hook::consts::{SIGINT, SIGTERM};
use std::net::ToSocketAddrs;
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;

/// The keyspace of `gtstore shell --words sharded`.
const KEYSPACE: &str = "sharded";
/// Long enough for the cluster to replace a leader that has died.
const TIMEOUT_MS: u32 = 5000;
const START_PAUSE: Duration = Duration::from_millis(250);

const ABOUT: &str = "\
Usage: gtstore-social [OPTIONS]

A small social network on a GTStore cluster. It has no passwords: all who reach it can act as any user.
To log in to a secure cluster, give --tls with a certificate, or set GTSTORE_TOKEN, or give --user and
set GTSTORE_PASSWORD.";

fn main() -> ExitCode {
    let mut options = getopts::Options::new();
    options
        .optopt("m", "manager", "the cluster; default: GTSTORE_MANAGER, or 127.0.0.1:7400", "HOST[:PORT],...")
        .optopt("", "listen", "where to serve; default: 127.0.0.1:3000", "HOST:PORT")
        .optflag("", "open", "allow a --listen beyond loopback, where other machines can act as any user")
        .optmulti("", "http-host", "a name that browsers may use, besides localhost and IP addresses", "NAME")
        .optflag("", "seed", "add sample users and posts if there never was a user")
        .optopt(
            "",
            "tls",
            "the directory with ca.pem, and perhaps a certificate; default: GTSTORE_TLS",
            "DIR",
        )
        .optopt("", "user", "the cluster's user whose password is in GTSTORE_PASSWORD", "NAME")
        .optflag("h", "help", "print this help");
    let (code, problem) = match options.parse(std::env::args_os().skip(1)) {
        Err(error) => (2, format!("{error}; see --help")),
        Ok(args) if !args.free.is_empty() => (2, format!("unexpected {:?}; see --help", args.free[0])),
        Ok(args) if args.opt_present("help") => {
            print!("{}", options.usage(ABOUT));
            return ExitCode::SUCCESS;
        }
        Ok(args) => match run(&args) {
            Ok(()) => return ExitCode::SUCCESS,
            Err(error) => (1, error.to_string()),
        },
    };
    eprintln!("gtstore-social: {problem}");
    ExitCode::from(code)
}

fn run(args: &getopts::Matches) -> Result<(), Box<dyn std::error::Error>> {
    // Exit at once on a signal, since there is no state to save. An interrupted request is atomic, and can be retried.
    for signal in [SIGTERM, SIGINT] {
        signal_hook::flag::register_conditional_shutdown(signal, 0, Arc::new(true.into()))?;
    }
    // Raise the limit on open files, since each connection of a browser may need several connections to the cluster.
    let files = getrlimit(Resource::Nofile);
    setrlimit(Resource::Nofile, Rlimit { current: files.maximum, ..files })?;

    let listen = args.opt_str("listen").unwrap_or_else(|| "127.0.0.1:3000".to_owned());
    let cannot_listen = |error| format!("cannot listen on {listen}: {error}; choose HOST:PORT with --listen");
    let addr = listen.to_socket_addrs().map_err(cannot_listen)?.find(|addr| addr.port() != 0);
    let addr = addr.ok_or("--listen needs a port other than 0")?;
    if !addr.ip().to_canonical().is_loopback() && !args.opt_present("open") {
        return Err(
            format!("other machines could act as any user at {addr}; if that is meant, give --open").into()
        );
    }

    let manager = args.opt_str("manager").or_else(|| variable("GTSTORE_MANAGER"));
    let (manager, credentials) = (manager.as_deref().unwrap_or("127.0.0.1:7400"), credentials(args)?);
    let mut said = String::new();
    let network = loop {
        match connect(manager, &credentials, args.opt_present("seed")) {
            Ok(network) => break Arc::new(network),
            Err(error) if is_final(&error) => return Err(error.into()),
            Err(error) if error.text != said => {
                eprintln!("waiting for the cluster: {}", error.text);
                said = error.text;
            }
            Err(_) => {}
        }
        std::thread::sleep(START_PAUSE);
    };

    let server = web::serve(addr, args.opt_strs("http-host"), network.clone()).map_err(cannot_listen)?;
    let (watching, signing_up) = (network.clone(), network.clone());
    std::thread::spawn(move || watching.changes.follow(&watching.store));
    std::thread::spawn(move || sign_ups::work(&signing_up));
    std::thread::spawn(move || erasure::work(&network));
    println!("listening on http://{addr}");
    Ok(server.join()?)
}

/// Whether an error is permanent. An unknown keyspace is not, because nodes learn of a keyspace only a moment after
/// another program has created it.
fn is_final(error: &Error) -> bool {
    matches!(error.kind, ErrorKind::Refused | ErrorKind::Usage)
        && error.reason != Some(Reason::UnknownKeyspace)
}

fn variable(name: &str) -> Option<String> {
    std::env::var(name).ok().filter(|value| !value.is_empty())
}

fn credentials(args: &getopts::Matches) -> Result<Credentials, Box<dyn std::error::Error>> {
    let dir = args.opt_str("tls").or_else(|| variable("GTSTORE_TLS")).filter(|dir| dir != "off");
    let credentials = dir.map(Credentials::from_dir).transpose()?.unwrap_or_default();
    if let Some(user) = args.opt_str("user") {
        let password = variable("GTSTORE_PASSWORD").ok_or("--user needs GTSTORE_PASSWORD")?;
        return Ok(credentials.with_password(user, password));
    }
    Ok(match variable("GTSTORE_TOKEN") {
        Some(token) => credentials.with_token(token),
        None => credentials,
    })
}

/// Makes the keyspace if need be. Fails until the cluster serves it.
fn connect(manager: &str, credentials: &Credentials, seed: bool) -> Result<Network, Error> {
    let mut store = Store::connect_with(manager, credentials.clone())?;
    let status = network::status(&mut store)?;
    if !status.serving {
        return Err(Error::new(ErrorKind::Failed, "too few storage nodes have joined"));
    }
    match store.keyspaces()?.iter().find(|keyspace| keyspace.name == KEYSPACE) {
        None => store.create_strong_keyspace(KEYSPACE, status.n, Durability::Sync)?,
        Some(keyspace) if keyspace.id.is_strong() => {}
        Some(_) => {
            let text =
                format!("the keyspace {KEYSPACE} is not strong; free its name: gtstore keyspace rename");
            return Err(Error::new(ErrorKind::Usage, text));
        }
    }
    let mut options = StoreOptions::new(manager);
    (options.keyspace, options.timeout_ms) = (KEYSPACE.to_owned(), TIMEOUT_MS);
    // With the nodes' addresses, new connections do not depend on the manager.
    options.addrs.extend(store.contact()?.nodes.into_iter().map(|(_, addr)| addr));
    let network = Network::new(SharedStore::open_with(options, credentials.clone())?);
    network.check()?;
    if seed {
        samples::add(&network)?;
    }
    Ok(network)
}

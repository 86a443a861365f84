//! `clients`, `disconnect` and `follow`: table entries, argument parsers and help texts.

use super::{ESCAPED, KEYSPACE, Spec, value};
use crate::cluster::activity::{clients, disconnect, follow};
use crate::execute::Command;
use crate::exit::Failure;
use gtstore_protocol::wire::activity::Ask;
use std::net::IpAddr;

pub(super) const CLIENTS: Spec = Spec {
    name: "clients",
    usage: "",
    summary: "connections by address, user and protocol",
    options: &[],
    parse: |given| given.none().map(|()| Command::report(clients)),
    help: CLIENTS_HELP,
};

pub(super) const DISCONNECT: Spec = Spec {
    name: "disconnect",
    usage: "IP",
    summary: "close the connections from an address",
    options: &[value("of"), value("protocol")],
    parse: |given| {
        let [host] = given.exactly()?;
        let wrong = |_| {
            Failure::usage_of("disconnect", "IP is an address without a port, as 'gtstore clients' shows it")
        };
        let host = host.parse::<IpAddr>().map_err(wrong)?.to_canonical().to_string();
        let ask = Ask::Disconnect {
            host,
            protocol: given.value("protocol", "native, http or redis")?,
            user: given.text("of"),
        };
        Ok(Command::change(move |store, out| disconnect(store, out, ask)))
    },
    help: DISCONNECT_HELP,
};

pub(super) const FOLLOW: Spec = Spec {
    name: "follow",
    usage: "PREFIX",
    summary: "print the requests for some keys, for a minute",
    options: &[KEYSPACE, ESCAPED, value("for")],
    parse: |given| {
        let [prefix] = given.exactly()?;
        let (prefix, for_ms) = (given.key(&prefix), given.span_ms("for")?.unwrap_or(60_000));
        Ok(Command::data(move |store, out| follow(store, out, &prefix, for_ms)))
    },
    help: FOLLOW_HELP,
};

const CLIENTS_HELP: &str = "\
gtstore clients

Lists the connections of all servers by address, user and protocol. It needs the role 'cluster',
and exits with 4 if a server does not answer.

Example:
  gtstore clients -o json
";

const DISCONNECT_HELP: &str = "\
gtstore disconnect IP [--of USER] [--protocol NAME]

Closes the connections from an address, at all servers. A request in flight may still be
applied, and most clients connect again. It needs the role 'cluster', and exits with 4 if a
server does not answer.

Options:
  --of USER        close only this user's connections
  --protocol NAME  close only those of one protocol: native, http or redis

Example:
  gtstore disconnect 10.0.0.7 --protocol redis
";

const FOLLOW_HELP: &str = "\
gtstore follow PREFIX [--for TIME]

Prints the reads and writes of the keys that begin with PREFIX, from all nodes and protocols:
time, command, key, microseconds, node, protocol, address, user and error. It shows no values,
and not the keys of transactions. Beyond 100 requests a second at a node, some are left out. It
needs the right to read all keys.

Options:
  --for TIME  how long to go on; a minute by default
  -k NAME     the keyspace
  --escaped   read \\xNN and the like in the prefix

Example:
  gtstore follow cart: --for 10s
";

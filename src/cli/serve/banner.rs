//! The text that `gtstore serve` prints once its machine is ready: what applications and operators need. It has no
//! secret, since it ends up in logs.

use super::machine::Machine;
use super::place::port_of;
use super::survey::listed;
use crate::access::{self, redis_password, standing, unexpected};
use crate::exit::Failure;
use gtstore_access::Mode;
use gtstore_access::admin::{AccessReply, AccessRequest};
use gtstore_client::{Store, Target};
use gtstore_net::sockets::MANAGER_PORT;
use gtstore_ports::redis::run::Database;
use gtstore_protocol::ring::{Durability, Table};
use gtstore_protocol::text::{counted, host_of};
use gtstore_server::settings::Server;

pub(super) fn text(machine: &Machine, store: &mut Store) -> Result<String, Failure> {
    let (table, mode) = (store.table(Target::Manager)?, standing(store)?.mode);
    let AccessReply::Users(users) = access::ask(store, &Target::Manager, &AccessRequest::Users)? else {
        return Err(unexpected());
    };
    let has_password = users.iter().any(|user| user.name == redis_password::USER && user.has_password);
    let (host, gtstore) = (&machine.place.host, administer(machine));
    let mut rows = redis_rows(machine, &table, mode);
    if machine.redis.is_some() && !has_password {
        rows.push(("Password", "none is set; restart with --redis-password-file FILE".to_owned()));
    }
    let console = machine.http(machine.servers()[0]).port();
    rows.extend([
        ("CA file", machine.ca_file().display().to_string()),
        ("Web console", format!("https://{host}:{console}/")),
        ("Its login", format!("the token from: {gtstore} token create")),
        ("Health", format!("{gtstore} health")),
    ]);
    let copies = match table.usual_n() {
        1 => "one copy".to_owned(),
        count => format!("{count} copies"),
    };
    let nodes = counted(table.present().count() as u64, "node");
    let rows: String = rows.iter().map(|(name, value)| format!("  {name:<12} {value}\n")).collect();
    let notes = [Some(guard(mode)), machine.redis.map(|_| durability(machine, &table))];
    let notes: Vec<&str> = notes.into_iter().flatten().collect();
    Ok(format!(
        "Ready: {host} serves in a cluster of {nodes}, with {copies} of each key.\n\n{rows}\n{}",
        notes.join("\n")
    ))
}

/// The start of a command that administers the cluster from this machine.
fn administer(machine: &Machine) -> String {
    let ip = machine.listen.ip();
    let is_default = machine.place.peer.is_some()
        && machine.listen.port() == MANAGER_PORT
        && (ip.is_unspecified() || ip == std::net::Ipv4Addr::LOCALHOST);
    let manager = if is_default { String::new() } else { format!(" -m {}", listed(&machine.peers)) };
    format!("gtstore --cluster-key {}{manager}", machine.settings.cluster_key.display())
}

fn redis_rows(machine: &Machine, table: &Table, mode: Mode) -> Vec<(&'static str, String)> {
    let Some(port) = machine.redis.map(|addr| addr.port()) else { return Vec::new() };
    let advertised = machine.settings.advertised_redis(port);
    let own = advertised.clone().unwrap_or_else(|| format!("{}:{port}", machine.place.host));
    // The table has no Redis ports. The other machines are taken to be set up like this one, unless that is mapped.
    let own_native = machine.native(Server::Node).port();
    let beside = |addr: &str| {
        format!(
            "{}:{}",
            host_of(addr),
            port.wrapping_add(port_of(addr).unwrap_or(own_native)).wrapping_sub(own_native)
        )
    };
    let mut sentinels: Vec<String> = table.present().map(|(_, member)| beside(&member.addr)).collect();
    sentinels.sort();
    sentinels.dedup();
    let sentinels = advertised.unwrap_or_else(|| sentinels.join(","));
    let scheme = if mode.allows_plain() { "redis" } else { "rediss" };
    let mut rows = Vec::new();
    if let Some(name) = machine.settings.master_name() {
        rows.extend([("Sentinels", sentinels), ("Master name", name)]);
    }
    rows.push(("Redis URL", format!("{scheme}://{}:PASSWORD@{own}", redis_password::USER)));
    rows
}

fn guard(mode: Mode) -> &'static str {
    match mode {
        Mode::Closed { allows_plain: false } => "Clients need TLS and a login, also at the sentinels.",
        Mode::Closed { allows_plain: true } => "Clients need a login, and may use TLS.",
        Mode::Open | Mode::Mixed => {
            "Anybody who reaches a port gets in, until you run 'gtstore security close'."
        }
    }
}

fn durability(machine: &Machine, table: &Table) -> &'static str {
    let existing = table.keyspace(Database::Numbered(0).keyspace()).map(|(_, it)| it.settings.durability);
    match existing.unwrap_or(machine.settings.redis_durability()) {
        Durability::Sync => "Redis writes wait for the disk.",
        Durability::Memory => "Redis writes are kept only in memory.",
        Durability::Os => "Redis writes do not wait for the disk: database 0 has the durability os.",
    }
}

//! Every setting of the two servers and of `gtstore serve`, in the order of `--help`.
//!
//! After a change, `GTSTORE_BLESS=1 cargo test -p gtstore-server settings` writes the tables of
//! `docs/reference/settings.md`.

use super::Server;
use super::addr::machine;
use super::row::Kind::{
    self, Advertised, Choice, List, Listen, ListenOrOff, Number, Path, Seconds, Size, Switch, Text,
};
use super::row::{Place, Setting, Usual};
use crate::args::{addr_list, check_addr};
use crate::certs::{INVITATION_FILE_VARIABLE, INVITATION_VARIABLE};
use crate::limits::{self, HINT_BYTES_MAX, REAP_AFTER_MS, SEGMENT_BYTES_MAX, SEGMENT_BYTES_MIN};
use gtstore_access::certs::Invitation;
use gtstore_manager::group::check_addrs;
use gtstore_net::tls;
use gtstore_ports::gateway::Origins;
use gtstore_protocol::certificate::MEMBER_NAME as USUAL_MEMBER_NAME;
use gtstore_protocol::limits::{
    ADDR_BYTES_MAX, COMPARE_EVERY_MS, REDIS_CLIENTS_DEFAULT, REDIS_CLIENTS_MAX, REPLICAS_MAX, SECTORS_MAX,
    STEP_BYTES_MAX, ZONE_BYTES_MAX,
};
use gtstore_protocol::ring::{Keyspace, KeyspaceSettings};
use gtstore_protocol::text::host_of;

/// Lower bound on the eviction delay, which leaves a machine time to restart.
const EVICT_AFTER_SECONDS_MIN: u64 = 10;
/// The smallest disk quota, in bytes. Below it, the space that is set aside for a full disk and one large value leave
/// no room for data.
const QUOTA_BYTES_MIN: u64 = 8 << 20;

/// The most master names that the Redis Sentinel emulation may have, and the most bytes in each name. They are capped
/// because all names go into one reply, and are looked up ten times a second.
const MASTER_NAMES_MAX: usize = 16;
const MASTER_NAME_BYTES_MAX: usize = 128;

const ANY_SIZE: Kind = Size(0, u64::MAX);

/// Defines a constant for each row, and `ALL`.
macro_rules! table {
    ($($row:ident = $setting:expr;)*) => {
        $(pub(crate) const $row: Setting = $setting;)*
        pub(super) const ALL: &[&Setting] = &[$(&$row),*];
    };
}

table! {
    PEERS = serve("peers", List("HOST[:PORT],...", peers),
        "the three or five machines that run a manager, in any order. Give every machine the same list. A machine \
         that is not among them runs only a node")
        .told("this machine alone");
    CLUSTER_KEY = serve("cluster-key", Path("FILE"),
        "the file with the cluster's secret, which is the same on every machine: 32 or more random bytes or \
         characters. `gtstore certs key FILE` makes one")
        .alias("GTSTORE_CLUSTER_KEY_FILE");
    REDIS_PASSWORD_FILE = serve("redis-password-file", Path("FILE"),
        "a file whose first line is the password for Redis clients. A start sets it, if it is new");
    MONITOR_TOKEN_FILE = serve("monitor-token-file", Path("FILE"),
        "a file with a token for the user `monitor`, who may read metrics but no keys: `gts_` and 64 random hex \
         digits. A start sets it, if it is new");
    ALLOW_PLAIN = serve("allow-plain", Choice(&["on", "off"]),
        "whether clients may log in without TLS. A start sets it for the whole cluster, if it has changed")
        .told("off in a new cluster");

    HOST = both("host", Text("NAME", machine),
        "the name or address at which other machines reach this one; `auto` means its host name. With it, all ports \
         listen on all interfaces, and the server gives this name to others and puts it in its certificate")
        .told("only this machine reaches it");
    MANAGER = node("manager", List("HOST[:PORT][,...]", addr_list),
        "the address of the manager that keeps the cluster's list of nodes. Several addresses are tried in turn")
        .told("where it was last time or the invitation says, else 127.0.0.1:7400").alias("GTSTORE_MANAGER")
        .by_hand();
    DATA_DIR = both("data-dir", Path("DIR"), "where the server keeps its files")
        .usually(Usual::Told("gtstore-data/manager", "gtstore-data/storage-PORT"));
    CONFIG = both("config", Path("FILE"),
        "a TOML file of settings, whose keys are the names of these flags. SIGHUP reloads it. Variables such as \
         `PREFIX_DATA_DIR` override the file, and flags override both")
        .place(Place::NoFile);
    PRINT_CONFIG = both("print-config", Switch, "check the settings, print each with its source, and exit")
        .place(Place::FlagOnly);
    LOG_LEVEL = both("log-level", Choice(&["error", "warn", "info", "debug", "trace"]),
        "how much is logged on standard error")
        .told("`$RUST_LOG`, else info").reloads();

    TLS = both("tls", Path("DIR"),
        "the directory with ca.pem, cert.pem and key.pem (or ca.crt, tls.crt and tls.key). It turns on TLS, logins \
         and the audit log; see `gtstore help certs`")
        .by_hand();
    INVITATION = node("invitation", Kind::Secret(invitation),
        "the invitation that `gtstore certs invite` has printed. The node uses it to get a certificate, which it \
         saves in its `--tls` directory")
        .place(Place::NoFlag).alias(INVITATION_VARIABLE).by_hand();
    INVITATION_FILE = node("invitation-file", Path("FILE"),
        "a file that holds the invitation, in place of `$GTSTORE_INVITATION`. You can delete it once the node has \
         its certificate")
        .alias(INVITATION_FILE_VARIABLE).by_hand();
    MEMBER_NAME = both("member-name", Text("NAME", member_name),
        "the DNS name that marks a certificate as a server's. Every server's certificate must have it, and no \
         client's may")
        .usually(Usual::Word(USUAL_MEMBER_NAME)).by_hand();
    OPEN = both("open", Switch,
        "let other machines use this server without a login. Otherwise a server that listens beyond loopback starts \
         only in a secure cluster")
        .by_hand();

    MANAGERS = manager("managers", List("HOST[:PORT],...", addr_list),
        "the addresses of all three or five managers of a new cluster. Give each of them the same list. They start \
         working once all of them answer")
        .by_hand();
    JOIN = manager("join", List("HOST[:PORT][,...]", addr_list),
        "the address of a running manager. A new manager with an empty directory registers there, and waits until \
         you add it; see `gtstore help cluster managers`")
        .by_hand();
    ALONE = manager("alone", Switch,
        "make this the cluster's only manager. Use it once, and only if a majority of the managers is lost for good")
        .place(Place::FlagOnly);
    REP = manager("rep", Number("K", 1, REPLICAS_MAX as u64),
        "how many nodes store a copy of each key in a new cluster")
        .told("3");
    MIN_NODES = manager("min-nodes", Number("K", 0, u16::MAX as u64),
        "how many nodes must join before a new cluster serves requests. It cannot be changed later")
        .told("`--rep`");
    SECTORS = manager("sectors", Number("Q", 1, SECTORS_MAX as u64),
        "how many sectors the keys are hashed into. A sector is a range of hash slots that moves between nodes as a \
         whole. The number is a power of two, and cannot be changed later")
        .told("1024");
    PROFILE = manager("profile", Choice(&["default", "gtstore"]),
        "the size limits of a new cluster: `default` allows keys of 1024 B and values of 1 MiB, and `gtstore` allows \
         20 B and 1000 B. They cannot be changed later")
        .told("default");
    EVICT_AFTER = manager("evict-after", Seconds(EVICT_AFTER_SECONDS_MIN),
        "remove a node from the cluster once it has been down for this long, such as 1800 or 30m, and rebuild its \
         copies on other nodes. An evicted node cannot rejoin, so allow much more time than a restart takes")
        .told("never").reloads();
    EVICT_SINGLE_COPIES = manager("evict-single-copies", Switch,
        "let `--evict-after` also evict a node that holds the only copy of some keys. Those keys are then lost")
        .reloads();

    ZONE = node("zone", Text("NAME", zone),
        "the rack or availability zone of this node. The copies of a key are placed in different zones");
    MACHINE = node("machine", Text("NAME", machine_name),
        "the machine that this node runs on, if its address does not show that, as in a container. The copies of a \
         key are placed on different machines")
        .told("the host of `--advertise`");
    WEIGHT = node("weight", Number("W", 1, u16::MAX as u64),
        "how much data this node gets, relative to the other nodes' weights. Once the node has joined, change it \
         with `gtstore cluster weight`")
        .usually(Usual::Number(100));
    MANUAL = node("manual", Switch,
        "make a new node wait, without any data, until you add it with `gtstore cluster join`");
    LEAVE_ON_STOP = node("leave-on-stop", Switch,
        "when the node is told to stop, first move all its data to other nodes, and leave the cluster for good")
        .reloads();
    TRANSFER_BYTES_PER_SECOND = node("transfer-bytes-per-second", ANY_SIZE,
        "the most bytes per second that this node sends when data moves to another node. With 0, it sends as fast as \
         the load from clients allows")
        .usually(Usual::Number(0)).reloads();
    MEMORY_BYTES = node("memory-bytes", Text("SIZE", crate::memory::check_budget),
        "the memory budget for keys, cached values and client connections together, such as 4GiB or 25%. Near this \
         limit, the node refuses to store values, but reads and deletes go on")
        .told("all RAM, or the cgroup limit");
    CACHE_BYTES = node("cache-bytes", Size(0, usize::MAX as u64),
        "the most memory for caching values that are on disk, such as 512MiB. Keyspaces with the durability `memory` \
         may use the same amount in addition")
        .told("a quarter of the memory budget");
    HINT_BYTES = node("hint-bytes", ANY_SIZE,
        "the most disk space for hints, per unreachable node. Hints are the writes that this node keeps for another \
         until that is back")
        .usually(Usual::Number(HINT_BYTES_MAX)).reloads();
    COMPARE_EVERY = node("compare-every", Seconds(0),
        "the pause between rounds of anti-entropy, in which nodes compare their copies and repair differences. With \
         0, they compare only after an outage, or when a node lacks data")
        .usually(Usual::Number(COMPARE_EVERY_MS / 1000));
    REAP_AFTER = node("reap-after", Seconds(0),
        "how long the records of deleted and expired keys are kept before they are removed for good. Keep it longer \
         than request timeouts and the differences between clocks")
        .usually(Usual::Number(REAP_AFTER_MS / 1000));
    DISK_RESERVE_BYTES = node("disk-reserve-bytes", ANY_SIZE,
        "the free disk space below which the node refuses to store values. Reads and deletes go on")
        .told("1 % of the disk, 64MiB to 4GiB; at most a quarter");
    DISK_QUOTA_BYTES = node("disk-quota-bytes", Size(QUOTA_BYTES_MIN, u64::MAX),
        "the most disk space that the data directory may use, including `--disk-reserve-bytes`")
        .told("the disk");
    SEGMENT_BYTES = node("segment-bytes", Size(SEGMENT_BYTES_MIN, SEGMENT_BYTES_MAX),
        "the size of each file of the node's data log. Each node uses up to a quarter less, so that the nodes do not \
         all start a new file at once")
        .told("64MiB, less on a disk below 25GiB").hidden();
    SCRUB_BYTES_PER_SECOND = node("scrub-bytes-per-second", ANY_SIZE,
        "how many bytes per second the node reads to check its finished log files for corruption; 0 turns the check \
         off")
        .usually(Usual::Number(limits::SCRUB_BYTES_PER_SECOND)).hidden();

    LISTEN = both("listen", Listen, "where to listen for nodes and clients; port 0 picks a free one")
        .usually(Usual::Told("127.0.0.1:7400; with `--host` 0.0.0.0:7400",
            "127.0.0.1:7401; with `--host` 0.0.0.0:7401"));
    ADVERTISE = node("advertise", Advertised,
        "the address that other nodes are told to use for this node")
        .told("`--host`, else the address listened on").by_hand();
    ADVERTISE_CLIENTS = node("advertise-clients", Advertised,
        "the address that clients of the native protocol are told to use for this node, for example behind a port \
         mapping")
        .told("`--advertise`");
    HTTP = both("http", ListenOrOff,
        "where to listen for HTTP, which serves the web console, the HTTP API and the metrics")
        .told("127.0.0.1, or with `--host` the address of `--listen`; 1000 above its port").by_hand();
    HTTP_HOST = both("http-host", List("NAME[,...]", http_hosts),
        "further names that browsers and proxies may send in the Host header. IP addresses, localhost, the name in \
         `--host` and, over TLS, the names in the certificate are always accepted")
        .reloads();
    HTTP_ORIGIN = both("http-origin", List("ORIGIN[,...]", origins),
        "the origins whose web pages may read and write keys from a browser (CORS), such as `http://localhost:3000`");
    HTTP_KEYSPACE = both("http-keyspace", Text("NAME", keyspace),
        "the keyspace behind the paths `/?key=`, `/get` and `/put`, which exist for the HTTP clients of two earlier \
         key-value stores")
        .told("default");
    HTTP_ROLE = node("http-role", Choice(&["leader", "follower"]),
        "the role that this node plays for HTTP clients of the earlier store that used two-phase commit. A follower \
         votes on writes, and uses the oldest strong keyspace unless `--http-keyspace` names another")
        .usually(Usual::Word("leader"));
    REDIS = node("redis", ListenOrOff,
        "where to listen for Redis clients")
        .told("127.0.0.1, or with `--host` the address of `--listen`; 7379 to 7399 for its ports 7401 to 7421, else \
               a free port");
    ADVERTISE_REDIS = node("advertise-redis", Advertised,
        "the address that Sentinel and Redis Cluster clients are told to use for this node, for example behind a \
         port mapping")
        .told("the address of `--redis`; for 0.0.0.0 the host that clients are given");
    SENTINEL = node("sentinel", ListenOrOff,
        "an extra address that answers only Sentinel commands, which the Redis port also answers. If you give no \
         port, nodes on the ports 7401 to 7421 use 26379 to 26399, and others use a free port")
        .told("off");
    SENTINEL_LOGIN = node("sentinel-login", Choice(&["on", "off"]),
        "whether the port of `--sentinel` needs a login in a secure cluster. With off, anyone who reaches that port \
         learns the nodes' addresses, but cannot read keys or move the master")
        .usually(Usual::Word("on"));
    REDIS_SENTINEL = node("redis-sentinel", List("NAME[,...]|off", master_names),
        "the master names that Sentinel clients may ask for. Give all nodes the same names")
        .told("mymaster");
    REDIS_CLUSTER = node("redis-cluster", Choice(&["on", "off"]),
        "whether the node presents itself as part of a Redis Cluster. With off, it answers like a standalone Redis")
        .usually(Usual::Word("on"));
    REDIS_DURABILITY = node("redis-durability", Choice(&["sync", "os"]),
        "when a write counts as stored, in the Redis databases that are first used through this node: with `sync` once \
         it is synced to disk, and with `os`, which suits caches, once the operating system has it")
        .usually(Usual::Word("sync"));
    REDIS_PLACEMENT = node("redis-placement", Choice(&["together", "spread"]),
        "where a Redis database that is first used through this node keeps its keys: `together` puts them all on the \
         same few nodes, and `spread` distributes them over all nodes")
        .usually(Usual::Word("together"));
    REDIS_MAX_CLIENTS = node("redis-max-clients", Number("N", 1, REDIS_CLIENTS_MAX as u64),
        "the most connections of Redis clients, like `maxclients` in Redis. The node takes fewer if its limit on open \
         files is too low, or if its memory budget has less than 32 KiB for each")
        .usually(Usual::Number(REDIS_CLIENTS_DEFAULT as u64));
    REDIS_NOTIFY = node("redis-notify", Text("LETTERS", classes),
        "the value of the Redis setting `notify-keyspace-events`, until a client changes it with CONFIG SET");
    REDIS_ORDER = node("redis-order", Choice(&["all", "slot"]),
        "which pipelined commands of a Redis connection take effect in the order in which they were sent: `all` of \
         them, or with `slot` only those whose keys share a hash slot, which is faster")
        .usually(Usual::Word("all"));
    REDIS_SCRIPTS = node("redis-scripts", Choice(&["on", "off"]),
        "whether Redis clients may run Lua scripts on this node")
        .usually(Usual::Word("on"));
    REDIS_STEP_BYTES = node("redis-step-bytes", Size(0, STEP_BYTES_MAX as u64),
        "the most data that one Redis command, MULTI or script may read, change or return. The limit is lower if a \
         twelfth of the node's free memory, or a third of its free disk space, is less")
        .usually(Usual::Number(STEP_BYTES_MAX as u64));

    ALLOW_FAULT_INJECTION = node("allow-fault-injection", Switch,
        "let clients cut this node off from other nodes, as the command `partition` of `gtstore dev` does. Use it \
         only for demonstrations, and never with data that matters");
    CHECK = node("check", Path("DIR"),
        "check the data directory of a stopped node without changing its data, and exit with 0 if it is intact, or \
         with 1 if anything is damaged")
        .place(Place::FlagOnly).by_hand();
    DUMP = node("dump", Path("DIR"), "print a data directory's log records as JSON Lines, and exit like `--check`")
        .place(Place::FlagOnly).by_hand();
    KEYSPACE = node("keyspace", Text("NAME", |name| Ok(name.to_owned())),
        "with `--dump`: print the values of this keyspace instead, for `gtstore import`")
        .place(Place::FlagOnly).by_hand();
}

const fn both(name: &'static str, kind: Kind, help: &'static str) -> Setting {
    Setting::new(None, name, kind, help)
}

const fn manager(name: &'static str, kind: Kind, help: &'static str) -> Setting {
    Setting::new(Some(Server::Manager), name, kind, help)
}

const fn node(name: &'static str, kind: Kind, help: &'static str) -> Setting {
    Setting::new(Some(Server::Node), name, kind, help)
}

const fn serve(name: &'static str, kind: Kind, help: &'static str) -> Setting {
    Setting::new(Some(Server::Serve), name, kind, help)
}

/// The peers' addresses in one spelling and order, so that all machines agree on which of them is the first.
fn peers(text: &str) -> Result<Vec<String>, String> {
    let mut addrs = addr_list(&text.to_lowercase())?;
    addrs.iter().try_for_each(|addr| machine(host_of(addr)).map(drop))?;
    if ![1, 3, 5].contains(&addrs.len()) {
        return Err(format!(
            "name 3 or 5 machines, not {}, because a majority of them must run. Give any further machine the same \
             list, without its own name",
            addrs.len()
        ));
    }
    addrs.sort();
    check_addrs(&addrs).map(|()| addrs)
}

fn invitation(text: &str) -> Result<(), String> {
    text.parse::<Invitation>().map(drop).map_err(str::to_owned)
}

fn member_name(name: &str) -> Result<String, String> {
    tls::server_name(name).map(|_| name.to_owned())
}

fn zone(name: &str) -> Result<String, String> {
    if name.len() > ZONE_BYTES_MAX || name.contains(char::is_control) {
        return Err(format!(
            "it has at most {ZONE_BYTES_MAX} bytes, and no tabs, newlines or control characters"
        ));
    }
    Ok(name.to_owned())
}

fn machine_name(name: &str) -> Result<String, String> {
    if name.len() > ADDR_BYTES_MAX || name.contains(char::is_control) {
        return Err(format!(
            "it has at most {ADDR_BYTES_MAX} bytes, and no tabs, newlines or control characters"
        ));
    }
    Ok(name.to_lowercase())
}

fn keyspace(name: &str) -> Result<String, String> {
    let checked = Keyspace::check(name, &KeyspaceSettings::majority(1), 1).map(|()| name.to_owned());
    checked.map_err(|_| "it takes the name of a keyspace; see `gtstore keyspace list`".to_owned())
}

fn http_hosts(text: &str) -> Result<Vec<String>, String> {
    let names = items(text);
    if names.iter().any(|name| name.contains(':') || check_addr(&format!("{name}:1")).is_err()) {
        return Err("it takes names without ports, as in n1.example,n2.example".to_owned());
    }
    Ok(names)
}

fn master_names(text: &str) -> Result<Vec<String>, String> {
    let names = items(text);
    // `+switch-master` separates its words by spaces.
    let is_word =
        |name: &String| name.len() <= MASTER_NAME_BYTES_MAX && name.bytes().all(|it| it.is_ascii_graphic());
    if !(1..=MASTER_NAMES_MAX).contains(&names.len()) || !names.iter().all(is_word) {
        return Err(format!(
            "it takes 1 to {MASTER_NAMES_MAX} names of up to {MASTER_NAME_BYTES_MAX} ASCII characters without spaces, \
             as in mymaster,cache"
        ));
    }
    if names
        .iter()
        .enumerate()
        .any(|(at, name)| names[..at].contains(name) || (name == "off" && names.len() > 1))
    {
        return Err("each name is given once, and off stands alone".to_owned());
    }
    Ok(names)
}

fn origins(text: &str) -> Result<Vec<String>, String> {
    Origins::parse(text).map(|_| items(text)).map_err(|item| {
        format!("it takes origins without paths or wildcards, as in https://app.example, not {item:?}")
    })
}

fn items(text: &str) -> Vec<String> {
    text.split(',').map(str::trim).filter(|item| !item.is_empty()).map(str::to_owned).collect()
}

fn classes(letters: &str) -> Result<String, String> {
    Ok(gtstore_values::events::Classes::parse(letters.as_bytes())?.to_string())
}

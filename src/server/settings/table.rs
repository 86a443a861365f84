//! Every setting of the two servers, in the order of `--help`.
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
use gtstore_net::tls;
use gtstore_ports::gateway::Origins;
use gtstore_protocol::certificate::MEMBER_NAME as USUAL_MEMBER_NAME;
use gtstore_protocol::limits::{
    ADDR_BYTES_MAX, COMPARE_EVERY_MS, REPLICAS_MAX, SECTORS_MAX, STEP_BYTES_MAX, ZONE_BYTES_MAX,
};
use gtstore_protocol::ring::{Keyspace, KeyspaceSettings};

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
    HOST = both("host", Text("NAME", machine),
        "the name or address at which other machines reach this one; `auto` is its host name. All ports then listen \
         on all interfaces, and the server advertises the name and has it in its certificate")
        .told("only this machine reaches it");
    MANAGER = node("manager", List("HOST[:PORT][,...]", addr_list), "where the manager is; several are tried in turn")
        .told("where it was last time or the invitation says, else 127.0.0.1:7400").alias("GTSTORE_MANAGER");
    DATA_DIR = both("data-dir", Path("DIR"), "where the server keeps its files")
        .usually(Usual::Told("gtstore-data/manager", "gtstore-data/storage-PORT"));
    CONFIG = both("config", Path("FILE"),
        "a TOML file with these flags' names as keys, which SIGHUP reloads. Variables such as `PREFIX_DATA_DIR` \
         beat the file, and flags beat both")
        .place(Place::NoFile);
    PRINT_CONFIG = both("print-config", Switch, "check the settings, print each with its source, and exit")
        .place(Place::FlagOnly);
    LOG_LEVEL = both("log-level", Choice(&["error", "warn", "info", "debug", "trace"]),
        "how much is logged on standard error")
        .told("`$RUST_LOG`, else info").reloads();

    TLS = both("tls", Path("DIR"),
        "the directory with ca.pem, cert.pem and key.pem (or ca.crt, tls.crt and tls.key). It turns on TLS, logins \
         and the audit; see `gtstore help certs`");
    INVITATION = node("invitation", Kind::Secret(invitation),
        "what `gtstore certs invite` has printed, with which the node fills its `--tls` directory")
        .place(Place::NoFlag).alias(INVITATION_VARIABLE);
    INVITATION_FILE = node("invitation-file", Path("FILE"),
        "a file with an invitation, in place of `$GTSTORE_INVITATION`. It may go once the node has its certificate")
        .alias(INVITATION_FILE_VARIABLE);
    MEMBER_NAME = both("member-name", Text("NAME", member_name),
        "the DNS name that the certificates of all servers have, and no others")
        .usually(Usual::Word(USUAL_MEMBER_NAME));
    OPEN = both("open", Switch, "do not warn that this server is open beyond loopback");

    MANAGERS = manager("managers", List("HOST[:PORT],...", addr_list),
        "three or five managers, the same list on each. They form a group once all answer");
    JOIN = manager("join", List("HOST[:PORT][,...]", addr_list),
        "with an empty directory, wait as a candidate of this manager; see `gtstore help cluster managers`");
    ALONE = manager("alone", Switch, "go on as the only manager, because the majority is gone for good")
        .place(Place::FlagOnly);
    REP = manager("rep", Number("K", 1, REPLICAS_MAX as u64), "copies of each key in a new cluster")
        .told("3");
    MIN_NODES = manager("min-nodes", Number("K", 0, u16::MAX as u64),
        "nodes that must have joined before anything is served; fixed when the cluster is made")
        .told("`--rep`");
    SECTORS = manager("sectors", Number("Q", 1, SECTORS_MAX as u64),
        "slices of the hash space, a power of two; fixed when the cluster is made")
        .told("1024");
    PROFILE = manager("profile", Choice(&["default", "gtstore"]),
        "the largest key and value: 1024 B and 1 MiB, or with `gtstore` 20 B and 1000 B; fixed when the cluster \
         is made")
        .told("default");
    EVICT_AFTER = manager("evict-after", Seconds(EVICT_AFTER_SECONDS_MIN),
        "evict a node that has been down for this long, as 1800 or 30m, and rebuild its copies elsewhere. It cannot \
         rejoin, so stay well above the time of a restart")
        .told("never").reloads();
    EVICT_SINGLE_COPIES = manager("evict-single-copies", Switch,
        "let `--evict-after` drop the keys of keyspaces that have one copy")
        .reloads();

    ZONE = node("zone", Text("NAME", zone), "this node's failure domain; copies go to different zones");
    MACHINE = node("machine", Text("NAME", machine_name),
        "the machine that this node runs on, where its address does not show that, as in a container; copies go to \
         different machines")
        .told("the host of `--advertise`");
    WEIGHT = node("weight", Number("W", 1, u16::MAX as u64),
        "share of the data relative to other nodes. For a member, use `gtstore cluster weight`")
        .usually(Usual::Number(100));
    MANUAL = node("manual", Switch, "own nothing before `gtstore cluster join` says so");
    LEAVE_ON_STOP = node("leave-on-stop", Switch, "when told to stop, hand everything over first, and leave for good")
        .reloads();
    TRANSFER_BYTES_PER_SECOND = node("transfer-bytes-per-second", ANY_SIZE,
        "bytes of moving sectors sent in a second; 0: as many as clients leave room for")
        .usually(Usual::Number(0)).reloads();
    MEMORY_BYTES = node("memory-bytes", Text("SIZE", crate::memory::check_budget),
        "memory for keys, cache and clients together, as 4GiB or 25%. Near it, puts are refused")
        .told("all RAM, or the cgroup limit");
    CACHE_BYTES = node("cache-bytes", Size(0, usize::MAX as u64),
        "most memory for cached values, as 512MiB. `memory` keyspaces may use as much again")
        .told("a quarter of the memory budget");
    HINT_BYTES = node("hint-bytes", ANY_SIZE, "disk for the hints of each node that is away")
        .usually(Usual::Number(HINT_BYTES_MAX)).reloads();
    COMPARE_EVERY = node("compare-every", Seconds(0),
        "pause between rounds of anti-entropy; 0: only after an outage, or when an owner lacks data")
        .usually(Usual::Number(COMPARE_EVERY_MS / 1000));
    REAP_AFTER = node("reap-after", Seconds(0),
        "least age at which tombstones and expired values are reaped; keep it above timeouts and clock errors")
        .usually(Usual::Number(REAP_AFTER_MS / 1000));
    DISK_RESERVE_BYTES = node("disk-reserve-bytes", ANY_SIZE, "free space below which puts are refused")
        .told("1 % of the disk, 64MiB to 4GiB; at most a quarter");
    DISK_QUOTA_BYTES = node("disk-quota-bytes", Size(QUOTA_BYTES_MIN, u64::MAX),
        "what the data directory may use, reserve included")
        .told("the disk");
    SEGMENT_BYTES = node("segment-bytes", Size(SEGMENT_BYTES_MIN, SEGMENT_BYTES_MAX),
        "size of log segments. Each node uses up to a quarter less, so that they do not all start one at once")
        .told("64MiB, less on a disk below 1GiB").hidden();
    SCRUB_BYTES_PER_SECOND = node("scrub-bytes-per-second", ANY_SIZE,
        "rate at which sealed segments are checked for corruption; 0: never")
        .usually(Usual::Number(limits::SCRUB_BYTES_PER_SECOND)).hidden();

    LISTEN = both("listen", Listen, "where to listen for nodes and clients; port 0 picks a free one")
        .usually(Usual::Told("127.0.0.1:7400; with `--host` 0.0.0.0:7400",
            "127.0.0.1:7401; with `--host` 0.0.0.0:7401"));
    ADVERTISE = node("advertise", Advertised, "where other nodes reach this one")
        .told("`--host`, else the address listened on");
    ADVERTISE_CLIENTS = node("advertise-clients", Advertised, "where clients reach it, as through a port mapping")
        .told("`--advertise`");
    HTTP = both("http", ListenOrOff, "where to answer HTTP: the web console, keys, metrics")
        .told("127.0.0.1, or with `--host` the address of `--listen`; 1000 above its port");
    HTTP_HOST = both("http-host", List("NAME[,...]", http_hosts),
        "names that browsers and proxies may send as Host, beside `--host`, localhost, addresses, and over TLS the \
         names in the certificate")
        .reloads();
    HTTP_ORIGIN = both("http-origin", List("ORIGIN[,...]", origins),
        "origins whose web pages may read and write, as `http://localhost:3000`");
    HTTP_KEYSPACE = both("http-keyspace", Text("NAME", keyspace),
        "the keyspace of earlier stores' clients, at `/?key=`, `/get` and `/put`")
        .told("default");
    HTTP_ROLE = node("http-role", Choice(&["leader", "follower"]),
        "how to answer the two-phase-commit store's clients. A follower votes on writes, in the oldest strong \
         keyspace unless `--http-keyspace` names another")
        .usually(Usual::Word("leader"));
    REDIS = node("redis", ListenOrOff, "where to answer Redis clients")
        .told("127.0.0.1, or with `--host` the address of `--listen`; 7379 to 7399 for its ports 7401 to 7421, else \
               a free port");
    ADVERTISE_REDIS = node("advertise-redis", Advertised,
        "where clients of Sentinel and Redis Cluster reach it, as through a port mapping")
        .told("the address of `--redis`; for 0.0.0.0 the host that clients are given");
    SENTINEL = node("sentinel", ListenOrOff,
        "where to answer only as a sentinel, which the Redis port does too. Without a port, 26379 to 26399 for its \
         ports 7401 to 7421, else a free one")
        .told("off");
    REDIS_SENTINEL = node("redis-sentinel", List("NAME[,...]|off", master_names),
        "the names by which Sentinel's clients ask for their master; the same on all nodes")
        .told("mymaster");
    REDIS_CLUSTER = node("redis-cluster", Choice(&["on", "off"]),
        "whether Redis clients are told of a cluster; with off, the node is a plain Redis in every answer")
        .usually(Usual::Word("on"));
    REDIS_DURABILITY = node("redis-durability", Choice(&["os", "sync"]),
        "durability of the numbered Redis databases that are first used through this node")
        .usually(Usual::Word("os"));
    REDIS_PLACEMENT = node("redis-placement", Choice(&["together", "spread"]),
        "whether each of those databases stays on one set of owners, or is spread over all nodes")
        .usually(Usual::Word("together"));
    REDIS_NOTIFY = node("redis-notify", Text("LETTERS", classes), "`notify-keyspace-events`, until a client sets it");
    REDIS_ORDER = node("redis-order", Choice(&["all", "slot"]),
        "which commands of a Redis connection take effect in their order: all, or for faster pipelines only those \
         whose keys share a hash slot")
        .usually(Usual::Word("all"));
    REDIS_SCRIPTS = node("redis-scripts", Choice(&["on", "off"]), "whether it runs Lua scripts")
        .usually(Usual::Word("on"));
    REDIS_STEP_BYTES = node("redis-step-bytes", Size(0, STEP_BYTES_MAX as u64),
        "the most data that one Redis command, MULTI or script reads, changes or answers. A twelfth of the node's \
         free memory, or a third of its free disk space, applies if that is less")
        .usually(Usual::Number(STEP_BYTES_MAX as u64));

    ALLOW_FAULT_INJECTION = node("allow-fault-injection", Switch,
        "let clients cut this node off from others (`partition` of `gtstore dev`): for demonstrations, never where \
         data matters");
    CHECK = node("check", Path("DIR"),
        "verify a data directory that no node runs on, change nothing, and exit: 0 if it is sound, 1 if anything is \
         damaged")
        .place(Place::FlagOnly);
    DUMP = node("dump", Path("DIR"), "print a data directory's log records as JSON Lines, and exit like `--check`")
        .place(Place::FlagOnly);
    KEYSPACE = node("keyspace", Text("NAME", |name| Ok(name.to_owned())),
        "with `--dump`: print the values of this keyspace instead, for `gtstore import`")
        .place(Place::FlagOnly);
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

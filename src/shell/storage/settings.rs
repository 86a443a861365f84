//! The storage node's command line.

use super::NAME;
use super::disk::DiskOptions;
use super::inspect::Inspection;
use super::managers::Managers;
use super::redis;
use crate::access::certs::Invitation;
use crate::limits::{
    COMPARE_EVERY_MS, GARBAGE_SEGMENTS, HINT_BYTES_MAX, LEFTOVERS_EVERY_MS, REAP_AFTER_MS,
    SCRUB_BYTES_PER_SECOND, ZONE_BYTES_MAX,
};
use crate::mutant::Planted;
use crate::node;
use crate::shell::access::Exposure;
use crate::shell::args::{Program, addr_list, listen_addr, reachable_addr, size, value};
use crate::shell::certs;
use crate::shell::files::Files;
use crate::shell::memory::memory_bytes;
use crate::shell::tls;
use crate::shell::{random, web};
use crate::text::human_bytes;
use getopts::{Matches, Options};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

const LISTEN_DEFAULT: &str = "127.0.0.1:7401";
const MANAGER_ENV: &str = "GTSTORE_MANAGER";
const WEIGHT_DEFAULT: u16 = 100;
/// Options that `--help` leaves out.
const HIDDEN: &[(&str, &str)] = &[("segment-bytes", "SIZE"), ("scrub-bytes-per-second", "SIZE")];

/// The parsed command line.
#[derive(Debug)]
pub(super) struct Settings {
    /// Inspect a directory instead of running a node.
    pub(super) inspection: Option<Inspection>,
    /// Those of the option or the environment; empty if neither names any.
    managers: Vec<String>,
    pub(super) listen: SocketAddr,
    advertise: Option<String>,
    data_dir: Option<PathBuf>,
    /// Completed at each start by [`node_options`](Self::node_options).
    node: node::Options,
    pub(super) disk: DiskOptions,
    pub(super) tls: tls::Settings,
    invitation: Option<Invitation>,
    pub(super) is_open_meant: bool,
    pub(super) http: web::Settings,
    pub(super) redis: redis::Settings,
}

impl Settings {
    pub(super) fn from_args(args: &[String]) -> Result<Self, ExitCode> {
        let mut program = program();
        let matches = program.parse_also(args, HIDDEN)?;
        let settings = certs::given_invitation().and_then(|invitation| {
            Self::from_matches(&matches, std::env::var(MANAGER_ENV).ok())?.invited(invitation)
        });
        settings.map_err(|what| program.usage_error(&what))
    }

    fn invited(self, invitation: Option<Invitation>) -> Result<Self, String> {
        if invitation.is_some() && self.tls.dir.is_none() && self.inspection.is_none() {
            return Err("an invitation needs --tls DIR: the folder for this node's certificate".to_owned());
        }
        Ok(Self { invitation, ..self })
    }

    fn from_matches(matches: &Matches, manager_env: Option<String>) -> Result<Self, String> {
        let managers =
            matches.opt_str("manager").or(manager_env).map_or(Ok(Vec::new()), |list| addr_list(&list));
        let listen = matches.opt_str("listen").unwrap_or_else(|| LISTEN_DEFAULT.to_owned());
        let mut settings = Self {
            inspection: inspection(matches)?,
            managers: managers.map_err(|error| format!("--manager: {error}"))?,
            listen: listen_addr(&listen).map_err(|error| format!("--listen: {error}"))?,
            advertise: addr_of(matches, "advertise")?,
            data_dir: matches.opt_str("data-dir").map(PathBuf::from),
            node: parse_node_options(matches)?,
            disk: DiskOptions {
                quota_bytes: size_of(matches, "disk-quota-bytes")?,
                reserve_bytes: size_of(matches, "disk-reserve-bytes")?,
                segment_bytes: size_of(matches, "segment-bytes")?,
            },
            tls: tls::Settings::from_matches(matches)?,
            invitation: None,
            is_open_meant: Exposure::is_meant(matches),
            http: web::Settings::from_matches(matches)?,
            redis: redis::Settings::from_matches(matches)?,
        };
        let native = [settings.advertised_to_clients(settings.listen), settings.advertised(settings.listen)];
        settings.tls.hosts =
            certs::hosts_of([native.to_vec(), settings.redis.addrs(), settings.http.addrs()].concat());
        settings.validate()
    }

    fn validate(self) -> Result<Self, String> {
        if self.node.weight == 0 {
            return Err("--weight is 1 or more; 100 is the usual".to_owned());
        }
        if self.node.zone.len() > ZONE_BYTES_MAX {
            return Err(format!("--zone has at most {ZONE_BYTES_MAX} bytes"));
        }
        if self.node.zone.contains(char::is_control) {
            return Err("--zone is a name without tabs, newlines and other control characters".to_owned());
        }
        self.disk.validate()?;
        if self.listen.ip().is_unspecified() && self.advertise.is_none() {
            return Err(format!(
                "--listen {} is every address of this machine: \
                 say with --advertise HOST:PORT where the others reach it",
                self.listen
            ));
        }
        Ok(self)
    }

    /// Readies the folder of `--tls`, with the invitation if there is one.
    pub(super) fn get_certificate(&self) -> Result<(), String> {
        let Some(dir) = &self.tls.dir else { return Ok(()) };
        let Some(invitation) = &self.invitation else {
            certs::mend(dir)?;
            return tls::locate(dir, tls::CERT_FILE).exists().then_some(()).ok_or_else(|| {
                format!(
                    "--tls: {} has no {}. For a node's first start, put what `gtstore certs invite node NAME` prints \
                     into ${}",
                    dir.display(),
                    tls::CERT_FILE,
                    certs::INVITATION_VARIABLE
                )
            });
        };
        let managers = self.managers(&self.data_dir(self.listen));
        certs::join_once(dir, invitation, &managers.addrs, &self.tls.hosts)
    }

    /// The managers that the node in this data directory dials.
    pub(super) fn managers(&self, dir: &Path) -> Managers {
        let invited = self.invitation.as_ref().map_or(&[][..], |invitation| &invitation.managers);
        Managers::choose(dir, &self.managers, invited)
    }

    /// Pins the bound addresses, so that an in-process restart reuses them.
    pub(super) fn stay_at(
        &mut self,
        listen: SocketAddr,
        http: Option<SocketAddr>,
        redis: Option<SocketAddr>,
    ) {
        self.listen = listen;
        http.into_iter().for_each(|http| self.http.stay_at(http));
        redis.into_iter().for_each(|redis| self.redis.stay_at(redis));
    }

    /// The advertised address, by default the bound one.
    pub(super) fn advertised(&self, bound: SocketAddr) -> String {
        self.advertise.clone().unwrap_or_else(|| bound.to_string())
    }

    /// The address that clients are given.
    pub(super) fn advertised_to_clients(&self, bound: SocketAddr) -> String {
        self.node.client_addr.clone().unwrap_or_else(|| self.advertised(bound))
    }

    /// The node's options for one start, once its ports are bound and its directory is open.
    pub(super) fn node_options(
        &self,
        bound: SocketAddr,
        redis_addr: Option<String>,
        files: &Files,
    ) -> Result<node::Options, String> {
        let total =
            files.total_bytes().map_err(|error| format!("cannot see the size of the disk: {error}"))?;
        let (disk_reserve_bytes, segment_bytes) = self.disk.sizes(total);
        let (cache, reserve) = (human_bytes(self.node.cache_bytes as u64), human_bytes(disk_reserve_bytes));
        log::info!("the cache holds up to {cache}, and the disk's reserve is {reserve}");
        Ok(node::Options {
            addr: self.advertised(bound),
            redis_addr,
            disk_reserve_bytes,
            segment_bytes,
            garbage_bytes: segment_bytes * GARBAGE_SEGMENTS,
            chance: random::id().map_err(|error| format!("no random numbers: {error}"))?,
            ..self.node.clone()
        })
    }

    /// The data directory, by default named after the bound port.
    pub(super) fn data_dir(&self, bound: SocketAddr) -> PathBuf {
        let default = || PathBuf::from(format!("gtstore-data/storage-{}", bound.port()));
        self.data_dir.clone().unwrap_or_else(default)
    }
}

fn parse_node_options(matches: &Matches) -> Result<node::Options, String> {
    Ok(node::Options {
        client_addr: addr_of(matches, "advertise-clients")?,
        zone: matches.opt_str("zone").unwrap_or_default(),
        weight: value(matches, "weight", WEIGHT_DEFAULT)?,
        manual: matches.opt_present("manual"),
        leave_on_stop: matches.opt_present("leave-on-stop"),
        transfer_bytes_per_second: size_of(matches, "transfer-bytes-per-second")?.unwrap_or(0),
        cache_bytes: cache_bytes(matches)?,
        scrub_bytes_per_second: size_of(matches, "scrub-bytes-per-second")?.unwrap_or(SCRUB_BYTES_PER_SECOND),
        hint_bytes_max: size_of(matches, "hint-bytes")?.unwrap_or(HINT_BYTES_MAX),
        compare_every_ms: value::<u64>(matches, "compare-every", COMPARE_EVERY_MS / 1000)?
            .saturating_mul(1000),
        reap_after_ms: value::<u64>(matches, "reap-after", REAP_AFTER_MS / 1000)?.saturating_mul(1000),
        allow_fault_injection: matches.opt_present("allow-fault-injection"),
        drop_every_ms: LEFTOVERS_EVERY_MS,
        boot_id: random::boot_id(),
        planted: Planted::default(),
        // `Settings::node_options` fills in these.
        addr: String::new(),
        redis_addr: None,
        disk_reserve_bytes: 0,
        segment_bytes: 0,
        garbage_bytes: 0,
        chance: 0,
    })
}

/// What to do with a directory instead of running on it, if anything.
fn inspection(matches: &Matches) -> Result<Option<Inspection>, String> {
    let dir = |option| matches.opt_str(option).map(PathBuf::from);
    Ok(match (dir("check"), dir("dump"), matches.opt_str("keyspace")) {
        (Some(_), Some(_), _) => return Err("--check and --dump are two runs".to_owned()),
        (_, None, Some(_)) => return Err("--keyspace says what --dump is to print".to_owned()),
        (Some(dir), None, None) => Some(Inspection::Check(dir)),
        (None, Some(dir), None) => Some(Inspection::Dump(dir)),
        (None, Some(dir), Some(keyspace)) => Some(Inspection::Values(dir, keyspace)),
        (None, None, None) => None,
    })
}

/// The address to advertise that an option gives.
fn addr_of(matches: &Matches, option: &str) -> Result<Option<String>, String> {
    let given = matches.opt_str(option).map(|text| reachable_addr(&text)).transpose();
    given.map_err(|error| format!("--{option}: {error}"))
}

/// The size that an option gives.
fn size_of(matches: &Matches, option: &str) -> Result<Option<u64>, String> {
    let given = matches.opt_str(option).map(|text| size(&text)).transpose();
    given.map_err(|error| format!("--{option}: {error}"))
}

/// Defaults to a quarter of the memory, which leaves the rest for the index and the page cache.
fn cache_bytes(matches: &Matches) -> Result<usize, String> {
    let bytes = size_of(matches, "cache-bytes")?.unwrap_or_else(|| memory_bytes() / 4);
    usize::try_from(bytes).map_err(|_| "--cache-bytes is more than this machine can address".to_owned())
}

fn program() -> Program {
    let mut options = Options::new();
    options
        .optopt(
            "",
            "manager",
            "where the manager is ($GTSTORE_MANAGER, else where it was last time, else 127.0.0.1:7400); several are \
             tried in turn",
            "HOST:PORT[,...]",
        )
        .optopt("", "listen", "where to listen (127.0.0.1:7401); port 0 picks a free one", "HOST:PORT")
        .optopt("", "advertise", "where others reach this node (the address listened on)", "HOST:PORT")
        .optopt(
            "",
            "advertise-clients",
            "where clients reach it, as through a port mapping (that of --advertise)",
            "HOST:PORT",
        )
        .optopt("", "data-dir", "where the data is kept (gtstore-data/storage-PORT)", "DIR")
        .optopt("", "zone", "what fails together with this node; copies go to different zones", "NAME")
        .optopt("", "weight", "share of the data relative to other nodes (100)", "W")
        .optflag("", "manual", "own nothing before `gtstore cluster join` says so")
        .optflag("", "leave-on-stop", "when told to stop, hand everything over first, and leave for good")
        .optopt(
            "",
            "transfer-bytes-per-second",
            "bytes of moving sectors sent in a second; 0: as many as clients leave room for (0)",
            "SIZE",
        )
        .optopt(
            "",
            "cache-bytes",
            "memory for values, as 512MiB (a quarter of RAM or of the cgroup limit)",
            "SIZE",
        )
        .optopt("", "hint-bytes", "disk for what each node that is away misses (64MiB)", "SIZE")
        .optopt(
            "",
            "compare-every",
            "how long owners wait before they compare their copies again; 0: only when one was away (10)",
            "SECONDS",
        )
        .optopt(
            "",
            "reap-after",
            "least age of a tombstone before it goes; above all requests and clock errors (600)",
            "SECONDS",
        )
        .optopt(
            "",
            "disk-reserve-bytes",
            "free space below which puts are refused (1 % of the disk, 64MiB to 4GiB; at most a quarter)",
            "SIZE",
        )
        .optopt(
            "",
            "disk-quota-bytes",
            "what the data directory may use, reserve included (the disk)",
            "SIZE",
        )
        .optopt(
            "",
            "check",
            "verify a data directory that no node runs on, change nothing, and exit: \
             0 if it is sound, 1 if anything is damaged",
            "DIR",
        )
        .optflag(
            "",
            "allow-fault-injection",
            "let clients cut this node off from others ('partition' of gtstore dev): for demonstrations, \
             never where data matters",
        )
        .optopt("", "dump", "print its log records as JSON Lines, and exit likewise", "DIR")
        .optopt(
            "",
            "keyspace",
            "with --dump: print the values that this keyspace has in it instead, for `gtstore import`",
            "NAME",
        );
    tls::Settings::add_options(&mut options);
    Exposure::add_option(&mut options);
    web::add_options(&mut options);
    web::add_role_option(&mut options);
    redis::add_options(&mut options);
    Program {
        name: NAME,
        summary: "stores keys as one node of a GTStore cluster.",
        examples: &[
            ("gtstore-storage", "a node on 127.0.0.1:7401, of the manager on 127.0.0.1:7400"),
            ("gtstore-storage --listen 127.0.0.1:0 --data-dir /tmp/n2", "one more, on a free port"),
            (
                "gtstore-storage --manager m1:7400 --listen 0.0.0.0:7401 \\\n      --advertise n1:7401 --zone rack-1",
                "one of a cluster over several machines",
            ),
            (
                "GTSTORE_INVITATION=$(gtstore certs invite node n1) gtstore-storage --tls tls-n1",
                "one of a closed cluster; it gets its certificate at its first start",
            ),
            ("gtstore-storage --check /tmp/n2", "whether a stopped node's data is sound"),
        ],
        options,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn settings(args: &[&str], env: Option<&str>) -> Result<Settings, String> {
        let args: Vec<String> = args.iter().map(|&arg| arg.to_owned()).collect();
        let matches = program().parse_also(&args, HIDDEN).unwrap();
        Settings::from_matches(&matches, env.map(str::to_owned))
    }

    #[test]
    fn the_manager_is_the_options_then_the_environments() {
        assert_eq!(settings(&[], None).unwrap().managers, [""; 0]);
        assert_eq!(settings(&[], Some("a:1,b:2")).unwrap().managers, ["a:1", "b:2"]);
        assert_eq!(settings(&["--manager", "c:3"], Some("a:1")).unwrap().managers, ["c:3"]);
    }

    #[test]
    fn values_that_cannot_work_are_refused_by_name() {
        for (args, names) in [
            (&["--weight", "0"][..], "--weight"),
            (&["--weight", "x"], "--weight"),
            (&["--manager", "nowhere"], "--manager"),
            (&["--listen", "7401"], "--listen"),
            (&["--listen", "0.0.0.0:7401"], "--advertise"),
            (&["--advertise", "x"], "--advertise"),
            (&["--advertise", "0.0.0.0:1"], "--advertise"),
            (&["--listen", "0.0.0.0:7401", "--advertise", "n1:0"], "--advertise"),
            (&["--advertise", "2001:db8::7"], "without a port"),
            (&["--advertise-clients", "0.0.0.0:1"], "--advertise-clients"),
            (&["--redis", "7379"], "--redis"),
            (&["--advertise-redis", "0.0.0.0:1"], "--advertise-redis"),
            (&["--redis-durability", "memory"], "--redis-durability"),
            (&["--cache-bytes", "x"], "--cache-bytes"),
            (&["--disk-reserve-bytes", "1.5G"], "--disk-reserve-bytes"),
            (&["--disk-quota-bytes", "100"], "--disk-quota-bytes"),
            (&["--disk-quota-bytes", "1GiB", "--disk-reserve-bytes", "1GiB"], "--disk-reserve-bytes"),
            (&["--segment-bytes", "63K"], "--segment-bytes"),
            (&["--segment-bytes", "2G"], "--segment-bytes"),
            (&["--segment-bytes", "18446744073709551615"], "--segment-bytes"),
            (&["--zone", &"z".repeat(65)], "--zone"),
            (&["--zone", "a\tb"], "--zone"),
            (&["--zone", "a\n"], "--zone"),
        ] {
            let error = settings(args, None).unwrap_err();
            assert!(error.contains(names), "{args:?}: {error}");
        }
    }

    #[test]
    fn sizes_have_defaults_and_one_that_few_need_is_not_in_the_help() {
        let usual = settings(&[], None).unwrap();
        assert_eq!(usual.disk, DiskOptions::default());
        assert!(usual.node.cache_bytes > 0);
        let args = ["--cache-bytes", "0", "--segment-bytes", "64KiB", "--disk-reserve-bytes", "1GiB"];
        let said = settings(&args, None).unwrap();
        assert_eq!(
            (said.node.cache_bytes, said.disk.segment_bytes, said.disk.reserve_bytes),
            (0, Some(64 << 10), Some(1 << 30))
        );
        let help = program().help();
        assert!(help.contains("--cache-bytes") && help.contains("--disk-reserve-bytes"));
        assert!(!help.contains("--segment-bytes"));
    }

    #[test]
    fn a_directory_is_looked_at_in_one_way_at_a_time() {
        let check = settings(&["--check", "d"], None).unwrap().inspection;
        assert_eq!(check, Some(Inspection::Check(PathBuf::from("d"))));
        assert_eq!(settings(&[], None).unwrap().inspection, None);
        assert!(settings(&["--check", "d", "--dump", "d"], None).is_err());
        let values = settings(&["--dump", "d", "--keyspace", "k"], None).unwrap().inspection;
        assert_eq!(values, Some(Inspection::Values(PathBuf::from("d"), "k".to_owned())));
        assert!(settings(&["--check", "d", "--keyspace", "k"], None).is_err());
        assert!(settings(&["--keyspace", "k"], None).is_err());
    }

    #[test]
    fn defaults_follow_the_port_that_was_bound() {
        let bound = "127.0.0.1:4242".parse().unwrap();
        let settings = settings(&["--listen", "127.0.0.1:0"], None).unwrap();
        assert_eq!(settings.advertised(bound), "127.0.0.1:4242");
        assert_eq!(settings.data_dir(bound), PathBuf::from("gtstore-data/storage-4242"));
    }
}

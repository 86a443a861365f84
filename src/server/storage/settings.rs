//! A storage node's settings: what follows from them, and how they must agree.

use super::disk::DiskOptions;
use super::inspect::Inspection;
use super::managers::Managers;
use super::redis;
use crate::certs;
use crate::files::Files;
use crate::limits::{GARBAGE_SEGMENTS, LEFTOVERS_EVERY_MS};
use crate::memory::MemorySettings;
use crate::ports::web;
use crate::settings::{self, Addr, Configured, Server, Setting, Values, table};
use gtstore_access::Exposure;
use gtstore_access::certs::Invitation;
use gtstore_net::{random, tls};
use gtstore_node as node;
use gtstore_ports::gateway::Hosts;
use gtstore_protocol::mutant::Planted;
use gtstore_protocol::text::human_bytes;
use gtstore_values::events::Classes;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};

/// A node's settings.
#[derive(Debug)]
pub(super) struct Settings {
    /// Inspect a directory instead of running a node.
    pub(super) inspection: Option<Inspection>,
    /// The managers' addresses from the settings; empty if none is named.
    managers: Vec<String>,
    pub(super) listen: SocketAddr,
    advertise: Option<Addr>,
    advertise_clients: Option<Addr>,
    data_dir: Option<PathBuf>,
    /// The node's options. [`node_options`](Self::node_options) completes them at each start.
    pub(super) node: node::Options,
    pub(super) memory: MemorySettings,
    pub(super) disk: DiskOptions,
    pub(super) tls: crate::settings::TlsSettings,
    invitation: Option<Invitation>,
    pub(super) exposure: Exposure,
    pub(super) http: web::Settings,
    pub(super) redis: redis::Settings,
}

impl Configured for Settings {
    const SERVER: Server = Server::Node;

    fn of(values: &Values) -> Result<Self, String> {
        let listen = settings::listen(values)?;
        let advertise = values.addr(&table::ADVERTISE).or_else(|| Addr::of_machine(values));
        if listen.ip().is_unspecified() && advertise.is_none() {
            return Err(format!(
                "--listen {listen} is every address of this machine: \
                 say with --host NAME or --advertise HOST:PORT where the others reach it"
            ));
        }
        let memory = MemorySettings {
            budget: values.text(&table::MEMORY_BYTES),
            cache_bytes: values.number(&table::CACHE_BYTES),
        };
        let mut settings = Self {
            inspection: inspection(values)?,
            managers: values.list(&table::MANAGER),
            listen,
            advertise,
            advertise_clients: values.addr(&table::ADVERTISE_CLIENTS),
            data_dir: values.path(&table::DATA_DIR),
            node: given_options(values, &memory),
            memory,
            disk: DiskOptions::of(values)?,
            tls: crate::settings::TlsSettings::of(values, tls::Dates::Handshake, Vec::new())?,
            invitation: None,
            exposure: Exposure::default(),
            http: web::Settings::of(values, listen)?,
            redis: redis::Settings::of(values, listen)?,
        };
        let is_invited = values.is_given(&table::INVITATION) || values.is_given(&table::INVITATION_FILE);
        if is_invited && settings.tls.dir.is_none() && settings.inspection.is_none() {
            return Err("an invitation needs --tls DIR: the directory for this node's certificate".to_owned());
        }
        if settings.inspection.is_none() {
            let (port, Self { http, redis, .. }) = (listen.port(), &settings);
            let addrs = [Some(listen), http.addr(port), redis.addr(port), redis.sentinel_addr(port)];
            settings.exposure = settings::exposure(values, addrs.into_iter().flatten())?;
        }
        let native = vec![settings.advertised_to_clients(listen), settings.advertised(listen)];
        settings.tls.hosts =
            certs::hosts_of([native, settings.redis.addrs(), settings.http.addrs()].concat());
        Ok(settings)
    }

    fn derived(&self) -> Vec<(&'static Setting, String)> {
        let (listen, outer) = (self.listen, self.advertised_to_clients(self.listen));
        let redis = self.redis.addr(listen.port());
        let derived = [
            (&table::LISTEN, Some(listen.to_string())),
            (&table::ADVERTISE, Some(self.advertised(listen))),
            (&table::HTTP, self.http.addr(listen.port()).map(|addr| addr.to_string())),
            (&table::REDIS, redis.map(|addr| addr.to_string())),
            (&table::ADVERTISE_REDIS, redis.map(|addr| self.redis.advertised(addr, &outer))),
            (&table::SENTINEL, self.redis.sentinel_addr(listen.port()).map(|addr| addr.to_string())),
            (&table::ADVERTISE_CLIENTS, Some(outer)),
            (&table::DATA_DIR, Some(self.data_dir(listen).display().to_string())),
            (&table::MEMORY_BYTES, Some(format!("{}MiB", self.node.budget.bytes >> 20))),
            (&table::CACHE_BYTES, Some(format!("{}MiB", self.node.cache_bytes >> 20))),
        ];
        derived.into_iter().filter_map(|(setting, text)| Some((setting, text?))).collect()
    }
}

impl Settings {
    /// Reads the invitation, if one is given. This happens only at startup and not on a reload, because its file may be
    /// a pipe or be removed later.
    pub(super) fn read_invitation(&mut self, values: &Values) -> Result<(), String> {
        let file = values.path(&table::INVITATION_FILE);
        let text = values
            .secret(&table::INVITATION)
            .filter(|_| !values.beats(&table::INVITATION_FILE, &table::INVITATION));
        let is_certified = self.tls.dir.as_ref().is_some_and(|dir| tls::locate(dir, tls::CERT_FILE).exists());
        // Ignore an empty file if there is a certificate: the package installs one, and an operator may empty a used
        // one. A pipe has no length, so it always counts as filled.
        let is_filled = |file: &Path| file.metadata().is_ok_and(|about| !about.is_file() || about.len() > 0);
        self.invitation = match (text, file) {
            (Some(text), _) => Some(text.expose().parse()?),
            (None, Some(file)) if is_filled(&file) || !is_certified => Some(certs::invitation_in(&file)?),
            (None, _) => None,
        };
        Ok(())
    }

    /// Applies the reloadable settings from `fresh`. The bound ports and the invitation stay as they are.
    pub(super) fn take_reloadable(&mut self, fresh: Self) {
        (self.node, self.tls, self.http.names) = (fresh.node, fresh.tls, fresh.http.names);
    }

    /// Prepares the `--tls` directory. If there is an invitation, it is used to request the node's certificate.
    pub(super) fn get_certificate(&self) -> Result<(), String> {
        let Some(dir) = &self.tls.dir else { return Ok(()) };
        let Some(invitation) = &self.invitation else {
            certs::mend(dir)?;
            return tls::locate(dir, tls::CERT_FILE).exists().ok_or_else(|| {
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
        certs::join_once(dir, invitation, &managers.addrs, (&self.advertised(self.listen), &self.tls.hosts))
    }

    /// The managers that the node in this data directory dials.
    pub(super) fn managers(&self, dir: &Path) -> Managers {
        let invited = self.invitation.as_ref().map_or(&[][..], |invitation| &invitation.managers);
        Managers::choose(dir, &self.managers, invited)
    }

    /// Pins the bound addresses, so that an in-process restart reuses them.
    pub(super) fn stay_at(&mut self, listen: SocketAddr, http: Option<SocketAddr>, redis: &redis::Redis) {
        self.listen = listen;
        http.into_iter().for_each(|http| self.http.stay_at(http));
        self.redis.stay_at(redis);
    }

    /// The advertised address, by default the bound one.
    pub(super) fn advertised(&self, bound: SocketAddr) -> String {
        self.advertise.as_ref().map_or_else(|| bound.to_string(), |addr| addr.or_port(bound.port()))
    }

    /// The address that clients are given.
    pub(super) fn advertised_to_clients(&self, bound: SocketAddr) -> String {
        self.client_addr(bound).unwrap_or_else(|| self.advertised(bound))
    }

    fn client_addr(&self, bound: SocketAddr) -> Option<String> {
        self.advertise_clients.as_ref().map(|addr| addr.or_port(bound.port()))
    }

    /// The names that HTTP answers to.
    pub(super) fn http_hosts(&self, bound: SocketAddr) -> Hosts {
        Hosts::new(self.http.names.clone())
            .and(&self.advertised(bound))
            .and(&self.advertised_to_clients(bound))
    }

    /// The node's options for one start, once its ports are bound and its directory is open.
    pub(super) fn node_options(
        &self,
        bound: SocketAddr,
        (redis_addr, sentinel_addr): (Option<String>, Option<String>),
        files: &Files,
    ) -> Result<node::Options, String> {
        let total =
            files.total_bytes().map_err(|error| format!("cannot see the size of the disk: {error}"))?;
        let (disk_reserve_bytes, segment_bytes) = self.disk.sizes(total);
        let (cache, reserve) = (human_bytes(self.node.cache_bytes as u64), human_bytes(disk_reserve_bytes));
        let budget = human_bytes(self.node.budget.bytes);
        log::info!(
            "the memory budget is {budget}, the cache holds up to {cache}, and the disk's reserve is {reserve}"
        );
        Ok(node::Options {
            addr: self.advertised(bound),
            client_addr: self.client_addr(bound),
            redis_addr,
            sentinel_addr,
            boot_id: self.node.boot_id ^ files.mount_id(),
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

fn given_options(values: &Values, memory: &MemorySettings) -> node::Options {
    let budget = memory.budget_now();
    node::Options {
        machine: values.text(&table::MACHINE).unwrap_or_default(),
        zone: values.text(&table::ZONE).unwrap_or_default(),
        weight: values.number(&table::WEIGHT).unwrap_or_default(),
        manual: values.flag(&table::MANUAL),
        leave_on_stop: values.flag(&table::LEAVE_ON_STOP),
        transfer_bytes_per_second: values.number(&table::TRANSFER_BYTES_PER_SECOND).unwrap_or_default(),
        budget,
        cache_bytes: memory.cache_bytes(budget),
        scrub_bytes_per_second: values.number(&table::SCRUB_BYTES_PER_SECOND).unwrap_or_default(),
        classes: Classes::parse(values.text(&table::REDIS_NOTIFY).unwrap_or_default().as_bytes())
            .unwrap_or_default(),
        page_bytes: gtstore_values::limits::PAGE_BYTES,
        step_bytes: values.number(&table::REDIS_STEP_BYTES).unwrap_or(0) as usize,
        runs_scripts: values.is(&table::REDIS_SCRIPTS, "on"),
        script_clock: Some(gtstore_net::clock::thread_cpu),
        command_clock: Some(gtstore_net::clock::mono),
        hint_bytes_max: values.number(&table::HINT_BYTES).unwrap_or_default(),
        compare_every_ms: values.ms(&table::COMPARE_EVERY).unwrap_or_default(),
        reap_after_ms: values.ms(&table::REAP_AFTER).unwrap_or_default(),
        allow_fault_injection: values.flag(&table::ALLOW_FAULT_INJECTION),
        drop_every_ms: LEFTOVERS_EVERY_MS,
        boot_id: random::boot_id(),
        planted: Planted::default(),
        // `Settings::node_options` fills in these.
        addr: String::new(),
        client_addr: None,
        redis_addr: None,
        sentinel_addr: None,
        disk_reserve_bytes: 0,
        segment_bytes: 0,
        garbage_bytes: 0,
        chance: 0,
    }
}

/// What to do with a directory instead of running on it, if anything.
fn inspection(values: &Values) -> Result<Option<Inspection>, String> {
    Ok(match (values.path(&table::CHECK), values.path(&table::DUMP), values.text(&table::KEYSPACE)) {
        (Some(_), Some(_), _) => return Err("--check and --dump do not go together".to_owned()),
        (_, None, Some(_)) => return Err("--keyspace says what --dump is to print".to_owned()),
        (Some(dir), None, None) => Some(Inspection::Check(dir)),
        (None, Some(dir), None) => Some(Inspection::Dump(dir)),
        (None, Some(dir), Some(keyspace)) => Some(Inspection::Values(dir, keyspace)),
        (None, None, None) => None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::settings::tests::values;

    fn settings(args: &str) -> Result<Settings, String> {
        Settings::of(&values(Server::Node, args, &[])?)
    }

    /// The addresses of native, HTTP and Redis ports, then those advertised to nodes, clients and Redis clients.
    fn addrs(args: &str) -> String {
        let derived = settings(args).unwrap().derived();
        let names = ["listen", "http", "redis", "advertise", "advertise-clients", "advertise-redis"];
        let addr = |name| derived.iter().find(|row| row.0.name == name).map_or("-", |row| &row.1);
        names.map(addr).join(" ")
    }

    #[test]
    fn every_address_follows_from_the_host_unless_it_is_given() {
        for (args, expected) in [
            ("--host DB2", "0.0.0.0:7401 0.0.0.0:8401 0.0.0.0:7379 db2:7401 db2:7401 db2:7379"),
            (
                "--host db2 --listen 0.0.0.0:7402",
                "0.0.0.0:7402 0.0.0.0:8402 0.0.0.0:7380 db2:7402 db2:7402 db2:7380",
            ),
            ("--host db2 --http 127.0.0.1 --redis off", "0.0.0.0:7401 127.0.0.1:8401 - db2:7401 db2:7401 -"),
            (
                "--host db2 --advertise in --advertise-clients out:1 --advertise-redis cache",
                "0.0.0.0:7401 0.0.0.0:8401 0.0.0.0:7379 in:7401 out:1 cache:7379",
            ),
            (
                "--host 2001:db8::7 --redis off",
                "[::]:7401 [::]:8401 - [2001:db8::7]:7401 [2001:db8::7]:7401 -",
            ),
            (
                "--host localhost --redis off",
                "127.0.0.1:7401 127.0.0.1:8401 - localhost:7401 localhost:7401 -",
            ),
        ] {
            assert_eq!(addrs(&format!("{args} --open")), expected, "{args}");
        }
        assert_eq!(
            settings("--host db2 --open --advertise in --http-host web").unwrap().tls.hosts,
            ["in", "db2", "web"]
        );
    }

    #[test]
    fn without_a_host_http_and_redis_stay_on_loopback() {
        let expected = "0.0.0.0:7401 127.0.0.1:8401 127.0.0.1:7379 db2:7401 db2:7401 127.0.0.1:7379";
        assert_eq!(addrs("--tls tls --listen 0.0.0.0 --advertise db2"), expected);
    }

    #[test]
    fn each_port_beyond_loopback_needs_tls_or_open() {
        for args in ["--host db2", "--listen 10.0.0.1", "--http 0.0.0.0", "--redis [::]:1"] {
            assert!(settings(args).is_err_and(|why| why.contains("without a login")), "{args}");
            for remedy in ["--open", "--tls tls", "--check dir"] {
                assert!(settings(&format!("{args} {remedy}")).is_ok(), "{args} {remedy}");
            }
        }
    }

    #[test]
    fn values_that_cannot_work_are_refused_by_name() {
        for (args, names) in [
            ("--weight 0", "--weight"),
            ("--weight x", "--weight"),
            ("--weight 65536", "1 to 65535"),
            ("--manager db1:x", "--manager"),
            ("--listen 7401", "--listen"),
            ("--listen 0.0.0.0:7401", "--advertise"),
            ("--host db2:7401", "has a port"),
            ("--host 0.0.0.0", "--host"),
            ("--host a,b", "--host"),
            ("--advertise 0.0.0.0:1", "--advertise"),
            ("--advertise [::]", "--advertise"),
            ("--listen 0.0.0.0:7401 --advertise n1:0", "--advertise"),
            ("--advertise-clients 0.0.0.0:1", "--advertise-clients"),
            ("--redis 7379", "--redis"),
            ("--advertise-redis 0.0.0.0:1", "--advertise-redis"),
            ("--sentinel 26379", "--sentinel"),
            ("--sentinel-login off", "needs --sentinel"),
            ("--sentinel 127.0.0.1 --redis off", "--redis off"),
            ("--sentinel 127.0.0.1 --redis-sentinel off", "--redis-sentinel off"),
            ("--sentinel 0.0.0.0", "beyond loopback"),
            ("--redis-sentinel ,", "1 to 16 names"),
            ("--redis-sentinel a\tb", "without spaces"),
            ("--redis-sentinel a,a", "once"),
            ("--redis-sentinel a,off", "stands alone"),
            ("--redis-cluster no", "on or off"),
            ("--redis-durability memory", "--redis-durability"),
            ("--http-host n1.example,n2:8401", "--http-host"),
            ("--http-role voter", "--http-role"),
            ("--http-role follower --http off", "--http off"),
            ("--http-keyspace a/b", "--http-keyspace"),
            ("--memory-bytes 1MiB", "64MiB or more"),
            ("--cache-bytes x", "--cache-bytes"),
            ("--disk-reserve-bytes 1,5G", "--disk-reserve-bytes"),
            ("--disk-quota-bytes 100", "8MiB or more"),
            ("--disk-quota-bytes 1GiB --disk-reserve-bytes 1GiB", "--disk-reserve-bytes"),
            ("--segment-bytes 63K", "64KiB to 1GiB"),
            ("--segment-bytes 18446744073709551615", "--segment-bytes"),
            (&format!("--zone {}", "z".repeat(65)), "--zone"),
            ("--zone a\tb", "--zone"),
            ("--machine a\tb", "--machine"),
            ("--invitation-file f", "--tls"),
            ("--check d --dump d", "do not go together"),
            ("--check d --keyspace k", "--keyspace"),
        ] {
            let error = settings(args).unwrap_err();
            assert!(error.contains(names), "{args:?}: {error}");
        }
    }

    #[test]
    fn sizes_have_defaults_and_one_that_few_need_is_not_in_the_help() {
        let usual = settings("").unwrap();
        assert_eq!(usual.disk, DiskOptions::default());
        assert!(usual.node.cache_bytes > 0);
        assert_eq!(
            (usual.node.weight, usual.node.hint_bytes_max, usual.node.reap_after_ms),
            (100, 64 << 20, 600_000)
        );
        let said = settings("--cache-bytes 0 --segment-bytes 64KiB --disk-reserve-bytes 1GiB").unwrap();
        assert_eq!(
            (said.node.cache_bytes, said.disk.segment_bytes, said.disk.reserve_bytes),
            (0, Some(64 << 10), Some(1 << 30))
        );
        let help = Server::Node.program().help();
        assert!(help.contains("--cache-bytes") && !help.contains("--segment-bytes"));
    }

    #[test]
    fn defaults_follow_the_port_that_was_bound() {
        let bound = "127.0.0.1:4242".parse().unwrap();
        let usual = settings("--listen 127.0.0.1:0").unwrap();
        assert_eq!(usual.advertised(bound), "127.0.0.1:4242");
        assert_eq!(usual.data_dir(bound), PathBuf::from("gtstore-data/storage-4242"));
        assert_eq!(settings("--listen 127.0.0.1:0 --host db2").unwrap().advertised(bound), "db2:4242");
    }
}

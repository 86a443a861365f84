//! The settings of `gtstore serve`: its own, and those that it passes on to its manager and its node.
//!
//! What was given by a flag or a variable is passed on as a flag. The servers read the file themselves, so that SIGHUP
//! reloads it.

use super::addr::{Addr, machine};
use super::ports::interface;
use super::row::Value;
use super::{Server, Values, table, variable};
use crate::certs::hosts_of;
use gtstore_protocol::ring::Durability;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::ExitCode;

/// The environment variable that tells a server that `gtstore serve` has started it.
pub const SERVED_VARIABLE: &str = "_GTSTORE_SERVED";
const DATA_DIR_DEFAULT: &str = "gtstore-data";

/// The settings of `gtstore serve`.
#[derive(Clone, Debug)]
pub struct ServeSettings {
    /// The managers' addresses, sorted. Empty for a machine without peers.
    pub peers: Vec<String>,
    pub host: Option<String>,
    pub data_dir: PathBuf,
    pub cluster_key: PathBuf,
    pub redis_password_file: Option<PathBuf>,
    pub monitor_token_file: Option<PathBuf>,
    pub allows_plain: Option<bool>,
    pub may_go_alone: bool,
    /// Whether there is a file of settings, which SIGHUP reloads.
    pub has_file: bool,
    pub prints_config: bool,
    values: Values,
}

impl ServeSettings {
    /// Reads the arguments after `serve`, the environment and the file.
    ///
    /// # Errors
    /// The code to exit with, after a usage error has been printed.
    pub fn read(args: &[String]) -> Result<Self, ExitCode> {
        let values = Values::read(Server::Serve, &Server::Serve.parse(args)?, variable);
        values.and_then(Self::of).map_err(|why| Server::Serve.program().usage_error(&why))
    }

    fn of(values: Values) -> Result<Self, String> {
        let file = values.path(&table::CONFIG);
        if file.as_ref().is_some_and(|file| !file.is_file()) {
            return Err("--config must name a regular file, because both servers read it too".to_owned());
        }
        let cluster_key = values.path(&table::CLUSTER_KEY).ok_or(
            "--cluster-key FILE is needed. For a new cluster, make the file with 'gtstore certs key cluster.key', and \
             copy it to every machine",
        )?;
        Ok(Self {
            peers: values.list(&table::PEERS),
            host: values.text(&table::HOST),
            data_dir: values.path(&table::DATA_DIR).unwrap_or_else(|| DATA_DIR_DEFAULT.into()),
            cluster_key,
            redis_password_file: values.path(&table::REDIS_PASSWORD_FILE),
            monitor_token_file: values.path(&table::MONITOR_TOKEN_FILE),
            allows_plain: values.text(&table::ALLOW_PLAIN).map(|word| word == "on"),
            may_go_alone: values.flag(&table::ALONE),
            has_file: file.is_some(),
            prints_config: values.flag(&table::PRINT_CONFIG),
            values,
        })
    }

    /// This machine's host name, in the form of `--host`; `None` if it has none that others could use.
    #[must_use]
    pub fn host_name() -> Option<String> {
        machine("auto").ok()
    }

    /// The flags that pass the given settings on to a server. The command chooses the others itself.
    #[must_use]
    pub fn flags_for(&self, server: Server) -> Vec<String> {
        let own =
            [table::HOST, table::DATA_DIR, table::LISTEN, table::REDIS, table::ALONE, table::PRINT_CONFIG];
        let passed = server.settings().filter(|setting| own.iter().all(|own| own.name != setting.name));
        passed.filter_map(|setting| self.values.to_flag(setting)).collect()
    }

    /// The port in `--listen`, if it has one.
    #[must_use]
    pub fn port(&self) -> Option<u16> {
        self.values.addr(&table::LISTEN)?.port
    }

    /// Where the manager listens on a machine that others reach as `host`, with this port unless another is given.
    ///
    /// # Errors
    /// The name in `--listen` does not resolve.
    pub fn listen(&self, host: &str, port: u16) -> Result<SocketAddr, String> {
        let given = self.values.addr(&table::LISTEN);
        given.map_or(Ok((interface(Some(host)), port).into()), |addr| addr.resolve(&table::LISTEN, port))
    }

    /// Where the node listens for Redis clients, which is at `usual` unless it is given; `None` if that is off.
    ///
    /// # Errors
    /// The name in `--redis` does not resolve.
    pub fn redis(&self, usual: SocketAddr) -> Result<Option<SocketAddr>, String> {
        match self.values.value(&table::REDIS) {
            Some(Value::Addr(addr)) => addr.resolve(&table::REDIS, usual.port()).map(Some),
            Some(Value::Off) => Ok(None),
            Some(_) | None => Ok(Some(usual)),
        }
    }

    /// The address in `--advertise-redis`, with this port unless it has its own.
    #[must_use]
    pub fn advertised_redis(&self, port: u16) -> Option<String> {
        self.values.addr(&table::ADVERTISE_REDIS).map(|addr| addr.or_port(port))
    }

    /// The names that the node's certificate needs, on a machine that others reach as `host`.
    #[must_use]
    pub fn certified_hosts(&self, host: &str) -> Vec<String> {
        let advertised = [&table::ADVERTISE_REDIS, &table::ADVERTISE_CLIENTS].map(|it| self.values.addr(it));
        let names = [host.to_owned()].into_iter().chain(self.values.list(&table::HTTP_HOST));
        hosts_of(names.chain(advertised.iter().flatten().map(Addr::to_string)))
    }

    /// The first name by which Sentinel clients ask for the master; `None` if the nodes are no sentinels.
    #[must_use]
    pub fn master_name(&self) -> Option<String> {
        let first = self.values.list(&table::REDIS_SENTINEL).into_iter().next();
        first.or_else(|| table::REDIS_SENTINEL.usual_text(Server::Node)).filter(|name| name != "off")
    }

    /// The durability of a Redis database that is first used through this machine.
    #[must_use]
    pub fn redis_durability(&self) -> Durability {
        if self.values.is(&table::REDIS_DURABILITY, "os") { Durability::Os } else { Durability::Sync }
    }

    /// Whether the number of copies is given, and so is not for the command to choose.
    #[must_use]
    pub fn has_rep(&self) -> bool {
        self.values.is_given(&table::REP)
    }

    #[must_use]
    pub fn log_level(&self) -> Option<String> {
        self.values.text(&table::LOG_LEVEL)
    }

    /// The text of `--print-config`, with the host and the addresses that the command has chosen.
    #[must_use]
    pub fn to_toml(&self, host: &str, listen: SocketAddr, redis: Option<SocketAddr>) -> String {
        self.values.to_toml(&[
            (&table::HOST, host.to_owned()),
            (&table::DATA_DIR, self.data_dir.display().to_string()),
            (&table::LISTEN, listen.to_string()),
            (&table::REDIS, redis.map_or("off".to_owned(), |addr| addr.to_string())),
        ])
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::settings::tests::values;

    fn settings(args: &str, variables: &[(&str, &str)]) -> Result<ServeSettings, String> {
        ServeSettings::of(values(Server::Serve, &format!("--cluster-key k {args}"), variables)?)
    }

    #[test]
    fn every_order_and_spelling_of_the_peers_gives_one_list() {
        let peers = |list: &str| settings(&format!("--peers {list}"), &[]).map(|it| it.peers);
        assert_eq!(peers("DB3,db1:7400,db2").unwrap(), ["db1:7400", "db2:7400", "db3:7400"]);
        for (list, said) in
            [("a,b", "3 or 5 machines, not 2"), ("a,b,A", "twice"), ("a,b,0.0.0.0", "no address")]
        {
            assert!(peers(list).unwrap_err().contains(said), "{list}");
        }
    }

    #[test]
    fn each_server_gets_its_own_settings_and_reads_its_own_keys_of_the_file() {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, "peers = 'a,b,c'\nweight = 7\nrep = 2").unwrap();
        let config = format!("--config={}", file.path().display());
        let args = format!("{config} --host a --manual --evict-after 1m");
        let given = settings(&args, &[("GTSTORE_SERVE_HINT_BYTES", "1KiB")]).unwrap();
        assert_eq!(given.flags_for(Server::Manager), [&config, "--evict-after=60"]);
        assert_eq!(given.flags_for(Server::Node), [&config, "--manual", "--hint-bytes=1024"]);
        let node = values(Server::Node, &config, &[(SERVED_VARIABLE, "1")]).unwrap();
        assert_eq!((node.number(&table::WEIGHT), node.is_given(&table::REP)), (Some(7u16), false));
        assert!(
            values(Server::Node, &config, &[]).unwrap_err().contains("peers is a setting of gtstore serve")
        );
        std::fs::write(&file, "tls = 'tls'").unwrap();
        assert!(settings(&config, &[]).unwrap_err().contains("started by hand"));
    }
}

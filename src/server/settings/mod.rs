//! The settings of both servers. One table describes them, and the flags, `--help`, the environment, the file of
//! `--config`, `--print-config` and `docs/reference/settings.md` all come from it.
//!
//! A flag beats the environment, and that beats the file. What must be equal on all nodes, such as the largest value,
//! is no setting of a node: it is in the cluster's table.
//!
//! | module | owns |
//! |---|---|
//! | `table` | the rows |
//! | `row` | what a row says, and the syntax and range of each kind of value |
//! | `values` | one value for each row, with its source |
//! | `described` | the rows in words, for man pages and completion |
//! | `file` | the file of `--config` |
//! | `strays` | warnings about variables that name no setting |
//! | `addr`, `ports` | addresses with an optional port; where a server listens, and what follows from `--host` |
//! | `tls` | the settings of TLS |
//! | `serve` | the settings of `gtstore serve`, and those that it passes on to its two servers |
//! | `reload` | the thread that reads the file again at SIGHUP |

mod addr;
mod described;
mod file;
mod ports;
mod reload;
mod row;
mod serve;
mod strays;
pub(super) mod table;
#[cfg(test)]
pub(super) mod tests;
mod tls;
mod values;

pub(crate) use tls::TlsSettings;

pub use row::Setting;
pub use serve::{SERVED_VARIABLE, ServeSettings};
pub use strays::stray_variables;
pub(super) use {
    addr::Addr,
    ports::{Port, exposure, listen},
    reload::{Reloads, in_force},
    values::Values,
};

use super::args::Program;
use super::console::say;
use getopts::{Matches, Options};
use row::Place;
use std::io::{self, Write};
use std::process::ExitCode;

/// A program that has settings: one of the two servers, or the command that runs both.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Server {
    /// `gtstore-manager`.
    Manager,
    /// `gtstore-storage`.
    Node,
    /// `gtstore serve`.
    Serve,
}

/// The settings of a server, checked against each other and in the types that it works with.
pub(super) trait Configured: Sized + Send + 'static {
    const SERVER: Server;

    /// Builds and cross-checks the settings from their values. This may resolve host names, and so may block.
    ///
    /// # Errors
    /// The values contradict each other, or a name does not resolve.
    fn of(values: &Values) -> Result<Self, String>;

    /// The values that follow from other settings, for `--print-config`.
    fn derived(&self) -> Vec<(&'static Setting, String)>;
}

/// Reads a server's settings from its arguments, the environment and its file.
///
/// # Errors
/// The code to exit with, after help, the version, the settings or a usage error have been printed.
pub(super) fn read<S: Configured>(args: &[String]) -> Result<(S, Values), ExitCode> {
    // A server that goes on to start has these warnings in its log instead.
    let warn = || {
        for warning in stray_variables(Some(S::SERVER)) {
            say(format_args!("warning: {warning}"));
        }
    };
    let refuse = |what: String| {
        warn();
        S::SERVER.program().usage_error(&what)
    };
    let values = Values::read(S::SERVER, &S::SERVER.parse(args)?, variable).map_err(refuse)?;
    let settings = S::of(&values).map_err(refuse)?;
    if values.flag(&table::PRINT_CONFIG) {
        warn();
        // A closed pipe is not an error.
        let _ = io::stdout().write_all(values.to_toml(&settings.derived()).as_bytes());
        return Err(ExitCode::SUCCESS);
    }
    Ok((settings, values))
}

fn variable(name: &str) -> Option<String> {
    std::env::var_os(name).map(|text| text.to_string_lossy().into_owned())
}

impl Server {
    /// The program's name, as in its messages and ready lines.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Manager => "gtstore-manager",
            Self::Node => "gtstore-storage",
            Self::Serve => "gtstore serve",
        }
    }

    /// The settings that apply to this server.
    pub fn settings(self) -> impl Iterator<Item = &'static Setting> {
        table::ALL.iter().copied().filter(move |setting| setting.applies_to(self))
    }

    /// The prefix of this server's environment variables.
    #[must_use]
    pub fn prefix(self) -> &'static str {
        match self {
            Self::Manager => "GTSTORE_MANAGER_",
            Self::Node => "GTSTORE_NODE_",
            Self::Serve => "GTSTORE_SERVE_",
        }
    }

    /// This server's command line, as `--help` shows it.
    #[must_use]
    pub fn program(self) -> Program {
        let mut options = Options::new();
        for setting in self.settings().filter(|row| row.place != Place::NoFlag && !row.is_hidden) {
            let usual = setting.usual_text(self).map(|usual| format!(" ({usual})")).unwrap_or_default();
            let help = format!("{}{usual}", setting.help).replace('`', "").replace("PREFIX_", self.prefix());
            match setting.kind.hint() {
                Some(hint) => options.optopt("", setting.name, &help, &hint),
                None => options.optflag("", setting.name, &help),
            };
        }
        let (summary, examples) = match self {
            Self::Manager => (MANAGER_SUMMARY, MANAGER_EXAMPLES),
            Self::Node => (NODE_SUMMARY, NODE_EXAMPLES),
            // Its help is among those of the commands of `gtstore`.
            Self::Serve => ("", &[][..]),
        };
        Program { name: self.name(), summary, examples, options }
    }

    fn parse(self, args: &[String]) -> Result<Matches, ExitCode> {
        let hidden = self.settings().filter(|row| row.is_hidden).map(|row| (row.name, "VALUE"));
        self.program().parse_also(args, &hidden.collect::<Vec<_>>())
    }
}

const MANAGER_SUMMARY: &str = "keeps the membership and the table of a GTStore cluster.\n\
                               Reads and writes of keys go on while it is down.";
const MANAGER_EXAMPLES: &[(&str, &str)] = &[
    ("gtstore-manager", "a manager on 127.0.0.1:7400; then start storage nodes"),
    (
        "gtstore certs init tls; gtstore-manager --tls tls --host db1",
        "one of a secure cluster, which other machines reach as db1",
    ),
    ("gtstore-manager --rep 1 --data-dir /tmp/one", "a cluster that keeps one copy of each key"),
    ("gtstore-manager --config manager.toml --print-config", "checks a file, and shows every setting"),
];

const NODE_SUMMARY: &str = "stores keys as one node of a GTStore cluster.";
const NODE_EXAMPLES: &[(&str, &str)] = &[
    ("gtstore-storage", "a node on 127.0.0.1:7401, of the manager on 127.0.0.1:7400"),
    ("gtstore-storage --listen 127.0.0.1:0 --data-dir /tmp/n2", "one more, on a free port"),
    (
        "gtstore-storage --manager db1 --host db2 --open",
        "one of a cluster without logins, on a trusted network",
    ),
    (
        "GTSTORE_INVITATION=$(gtstore certs invite node n1) gtstore-storage --tls tls-n1",
        "one of a secure cluster; it gets its certificate at its first start",
    ),
    ("gtstore-storage --config node.toml --print-config", "checks a file, and shows every setting"),
    ("gtstore-storage --check /tmp/n2", "whether a stopped node's data is sound"),
];

//! Text descriptions of all settings, from which `gtstore` generates the servers' man pages and shell completion.

use super::Server;
use super::row::Place;

/// One setting of one server.
#[derive(Debug)]
pub struct Described {
    /// The setting's key in a configuration file.
    pub name: &'static str,
    /// The setting's flag; `None` if it can be given only in a file or an environment variable.
    pub flag: Option<String>,
    /// The placeholder for the setting's value; `None` for a switch.
    pub hint: Option<String>,
    /// What the setting does. The text begins in lower case and has no final full stop.
    pub help: String,
    /// Sentences that give the setting's default, range and environment variables, and whether SIGHUP reloads it.
    pub facts: Vec<String>,
}

impl Server {
    pub const BOTH: [Self; 2] = [Self::Manager, Self::Node];

    /// Describes all settings of this server, including those that `--help` leaves out.
    pub fn described(self) -> impl Iterator<Item = Described> {
        self.settings().map(move |setting| {
            let variables: Vec<String> = setting.variables(self).collect();
            let facts = [
                setting.usual_text(self).map(|usual| format!("Default: {usual}.")),
                setting.kind.range().map(|range| format!("Range: {range}.")),
                (!variables.is_empty()).then(|| format!("Environment: {}.", variables.join(", "))),
                setting.reloads.then(|| "SIGHUP reloads it.".to_owned()),
            ];
            Described {
                name: setting.name,
                flag: (setting.place != Place::NoFlag).then(|| format!("--{}", setting.name)),
                hint: setting.kind.hint(),
                help: setting.help.replace('`', "").replace("PREFIX_", self.prefix()),
                facts: facts.into_iter().flatten().collect(),
            }
        })
    }
}

//! The rows of the table in words, for the man pages and the completion that `gtstore` makes for the servers.

use super::Server;
use super::row::Place;

/// One setting of one server.
#[derive(Debug)]
pub struct Described {
    /// Its key in a file.
    pub name: &'static str,
    /// `None` if only a file or a variable can give it.
    pub flag: Option<String>,
    /// The placeholder of its value; `None` for a switch.
    pub hint: Option<String>,
    /// What it does. It begins in lower case and has no final full stop.
    pub help: String,
    /// Its default, range and variables, and whether it is reloaded, as sentences.
    pub facts: Vec<String>,
}

impl Server {
    pub const BOTH: [Self; 2] = [Self::Manager, Self::Node];

    /// All its settings, also those that `--help` leaves out.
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

//! The values that a server was given, each with its source.

use super::addr::Addr;
use super::row::{Kind, Place, Setting, Value};
use super::{SERVED_VARIABLE, Server, file, table};
use getopts::Matches;
use gtstore_net::whole_file;
use gtstore_protocol::secret::Secret;
use std::collections::BTreeMap;
use std::fmt::Write;
use std::path::PathBuf;

/// The settings that say where a server keeps its data, and which cluster it belongs to. An empty variable is refused
/// for these, and counts as unset for all others.
const TARGETS: [&str; 4] = ["data-dir", "manager", "managers", "peers"];

/// The given settings of one server, by name. A setting that is not given reads as its default.
#[derive(Clone, Debug)]
pub(crate) struct Values {
    server: Server,
    /// Whose keys the file has. A server that `gtstore serve` has started shares that command's file.
    file_of: Server,
    given: BTreeMap<&'static str, (Value, Source)>,
}

/// Where a value comes from.
#[derive(Clone, PartialEq, Eq, Debug)]
enum Source {
    /// The configuration file, with the line number starting at 1.
    File(u64),
    Variable(String),
    Flag,
}

impl Values {
    /// Reads flags, the environment and the file. Every given value is checked, except a variable that a flag beats.
    pub(super) fn read(
        server: Server,
        flags: &Matches,
        variable: impl Fn(&str) -> Option<String>,
    ) -> Result<Self, String> {
        let mut given = BTreeMap::new();
        for setting in server.settings() {
            let (text, source, label) = if setting.place != Place::NoFlag && flags.opt_present(setting.name) {
                let text = flags.opt_str(setting.name).unwrap_or_else(|| "true".to_owned());
                (text, Source::Flag, format!("--{}", setting.name))
            } else {
                let counts = |text: &String| !text.is_empty() || TARGETS.contains(&setting.name);
                let set = |name: String| Some((variable(&name).filter(counts)?, name));
                let Some((text, name)) = setting.variables(server).find_map(set) else { continue };
                if text.is_empty() {
                    return Err(format!("the environment's {name} is empty; give it a value, or unset it"));
                }
                (text, Source::Variable(name.clone()), format!("the environment's {name}"))
            };
            let value = setting.kind.parse(&text).map_err(|why| format!("{label}: {why}"))?;
            given.insert(setting.name, (value, source));
        }
        let file_of = if variable(SERVED_VARIABLE).is_some() { Server::Serve } else { server };
        Self { server, file_of, given }.with_file(whole_file::read_any)
    }

    /// Reads the configuration file again and returns the resulting values. Flags and environment variables still
    /// override it.
    pub(super) fn with_file(&self, read: file::ReadFile) -> Result<Self, String> {
        let mut next = self.clone();
        next.given.retain(|_, (_, source)| !matches!(source, Source::File(_)));
        let Some(path) = self.path(&table::CONFIG) else { return Ok(next) };
        let rows = file::read(self.file_of, &path, read)?;
        for (setting, value, line) in rows.into_iter().filter(|row| row.0.applies_to(self.server)) {
            next.given.entry(setting.name).or_insert((value, Source::File(line)));
        }
        Ok(next)
    }

    /// Copies one setting's value and source from `other`.
    pub(super) fn take(&mut self, setting: &Setting, other: &Self) {
        match other.given.get(setting.name) {
            Some(given) => self.given.insert(setting.name, given.clone()),
            None => self.given.remove(setting.name),
        };
    }

    /// The flag that repeats a setting's value, if that was given by a flag or a variable.
    pub(super) fn to_flag(&self, setting: &Setting) -> Option<String> {
        let (value, _) =
            self.given.get(setting.name).filter(|(_, source)| !matches!(source, Source::File(_)))?;
        value.to_flag(setting.name)
    }

    pub(crate) fn server(&self) -> Server {
        self.server
    }

    pub(crate) fn is_given(&self, setting: &Setting) -> bool {
        self.given.contains_key(setting.name)
    }

    /// Whether the first setting is given by a stronger source than the second.
    pub(crate) fn beats(&self, first: &Setting, second: &Setting) -> bool {
        let strength = |setting: &Setting| match self.given.get(setting.name) {
            None => 0,
            Some((_, Source::File(_))) => 1,
            Some((_, Source::Variable(_))) => 2,
            Some((_, Source::Flag)) => 3,
        };
        strength(first) > strength(second)
    }

    pub(crate) fn flag(&self, setting: &Setting) -> bool {
        self.value(setting) == Some(Value::Switch(true))
    }

    /// A number or size. The row's range must fit into `T`.
    pub(crate) fn number<T: TryFrom<u64>>(&self, setting: &Setting) -> Option<T> {
        let (Value::Number(number) | Value::Size(number)) = self.value(setting)? else { return None };
        number.try_into().ok()
    }

    /// A number of seconds, in milliseconds.
    pub(crate) fn ms(&self, setting: &Setting) -> Option<u64> {
        self.number::<u64>(setting).map(|seconds| seconds.saturating_mul(1000))
    }

    pub(crate) fn text(&self, setting: &Setting) -> Option<String> {
        if let Value::Text(text) = self.value(setting)? { Some(text) } else { None }
    }

    /// Whether the setting's value is this word. It is for settings that take one of a fixed list of words.
    pub(crate) fn is(&self, setting: &Setting, word: &str) -> bool {
        self.text(setting).is_some_and(|text| text == word)
    }

    pub(crate) fn path(&self, setting: &Setting) -> Option<PathBuf> {
        self.text(setting).map(PathBuf::from)
    }

    pub(crate) fn list(&self, setting: &Setting) -> Vec<String> {
        if let Some(Value::List(items)) = self.value(setting) { items } else { Vec::new() }
    }

    pub(crate) fn addr(&self, setting: &Setting) -> Option<Addr> {
        if let Value::Addr(addr) = self.value(setting)? { Some(addr) } else { None }
    }

    pub(crate) fn secret(&self, setting: &Setting) -> Option<Secret> {
        if let Value::Secret(secret) = self.value(setting)? { Some(secret) } else { None }
    }

    /// The given value, or else the table's default.
    pub(super) fn value(&self, setting: &Setting) -> Option<Value> {
        let usual =
            || setting.usual_value().or(matches!(setting.kind, Kind::Switch).then_some(Value::Switch(false)));
        self.given.get(setting.name).map(|(value, _)| value.clone()).or_else(usual)
    }

    /// Formats every setting with its source, for `--print-config`. Defaults and secrets are commented out, so the text
    /// is a valid configuration file.
    pub(super) fn to_toml(&self, derived: &[(&Setting, String)]) -> String {
        let mut text = String::new();
        for setting in self.server.settings().filter(|setting| setting.is_in_file()) {
            let follows = derived.iter().find(|(other, _)| other.name == setting.name);
            let value = match (setting.kind, self.path(setting).and_then(|it| std::path::absolute(it).ok())) {
                // Print an absolute path, because in a file a relative one would be resolved against that file's
                // directory.
                (Kind::Path(_), Some(path)) => Some(Value::Text(path.display().to_string())),
                _ => self.value(setting).or(follows.map(|(_, text)| Value::Text(text.clone()))),
            };
            let source = self.given.get(setting.name).map(|(_, source)| source);
            let mark = if source.is_none() || matches!(value, Some(Value::Secret(_))) { "# " } else { "" };
            let note = match (source, &value) {
                (Some(Source::Flag), _) => format!("--{}", setting.name),
                (Some(Source::Variable(name)), _) => format!("${name}"),
                (Some(Source::File(line)), _) => {
                    format!("{}, line {line}", self.text(&table::CONFIG).unwrap_or_default().escape_debug())
                }
                (None, Some(_)) => "default".to_owned(),
                (None, None) => {
                    format!("default: {}", setting.usual_text(self.server).unwrap_or("none".into()))
                }
            };
            let value = value.map(|value| format!(" = {}", value.to_toml())).unwrap_or_default();
            let _ = writeln!(text, "{:<47} # {note}", format!("{mark}{}{value}", setting.name));
        }
        text
    }
}

//! The user's configuration: where the cluster is, and how to log in. Read by the command line and the load generator,
//! never by the library or a server.
//!
//! Options come first, then the environment, then `config.toml`. No error shows a value, since it may be a secret.

mod saving;
pub mod toml;

pub use saving::save_manager;

use super::args::{addr_list, resolve_path};
use crate::certs::{ClusterKey, INVITATION_FILE_VARIABLE, INVITATION_VARIABLE};
use crate::limits::CONFIG_BYTES_MAX;
use ::toml::de::DeValue;
use gtstore_net::tls::{CA_FILE, Credentials, locate};
use gtstore_net::whole_file;
use gtstore_protocol::secret::Secret;
use std::io::ErrorKind;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

const FILE: &str = "config.toml";
/// The subdirectory of the configuration directory that is used for certificates if no other is named.
pub const TLS_DIR: &str = "tls";
/// The value of `--tls` that turns encryption off.
const OFF: &str = "off";
/// The keys of the file. `GTSTORE_` and a key in capitals is its environment variable.
const KEYS: [&str; 8] =
    ["manager", "tls", "cluster_key_file", "member_name", "user", "password", "token", "allow_plain"];
/// The variables that choose the cluster. An empty one is refused, since the default might be another cluster.
const TARGETS: [&str; 2] = ["GTSTORE_MANAGER", "GTSTORE_CONFIG"];

/// The values of `--tls`, `--cluster-key` and `--user`.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Choice {
    /// A certificate directory, or `off`.
    pub tls: Option<String>,
    /// The file with the key of a cluster that `gtstore serve` runs.
    pub cluster_key: Option<String>,
    /// The user who logs in with a password.
    pub user: Option<String>,
}

/// The client settings from the environment and from `config.toml`.
#[derive(Debug, Default)]
pub struct Config {
    dir: PathBuf,
    environment: Source,
    file: Source,
}

/// The settings from one source: the environment or the file.
#[derive(Debug, Default)]
struct Source {
    manager: Option<Vec<String>>,
    tls: Option<String>,
    cluster_key_file: Option<String>,
    member_name: Option<String>,
    user: Option<String>,
    password: Option<Secret>,
    token: Option<Secret>,
    allows_plain: Option<bool>,
}

/// The configuration directory: `$GTSTORE_CONFIG`, else `gtstore` in `$XDG_CONFIG_HOME` or `~/.config`.
#[must_use]
pub fn dir() -> Option<PathBuf> {
    let path = |name| variable(name).map(PathBuf::from);
    let base = || path("XDG_CONFIG_HOME").or_else(|| Some(path("HOME")?.join(".config")));
    match path("GTSTORE_CONFIG") {
        Some(named) => resolve_path(Path::new(""), &named).ok(),
        None => Some(base()?.join("gtstore")),
    }
}

/// The environment variables that users give to the command line.
pub(crate) fn variables() -> Vec<String> {
    let others = [
        "GTSTORE_CONFIG",
        "GTSTORE_TO_PASSWORD",
        "GTSTORE_TO_TOKEN",
        INVITATION_VARIABLE,
        INVITATION_FILE_VARIABLE,
    ];
    KEYS.into_iter().map(variable_of).chain(others.map(str::to_owned)).collect()
}

fn variable_of(key: &str) -> String {
    format!("GTSTORE_{}", key.to_uppercase())
}

fn variable(name: &str) -> Option<String> {
    std::env::var(name).ok().filter(|value| !value.is_empty())
}

impl Config {
    /// Reads the environment, and the file if there is one.
    ///
    /// # Errors
    /// A setting is malformed, or the file has a secret and others may read it.
    pub fn read() -> Result<Self, String> {
        Self::read_from(dir(), |name| std::env::var(name).ok())
    }

    fn read_from(dir: Option<PathBuf>, variable: impl Fn(&str) -> Option<String>) -> Result<Self, String> {
        if let Some(name) = TARGETS.into_iter().find(|name| variable(name).is_some_and(|it| it.is_empty())) {
            return Err(format!("the environment's {name} is empty; give it a value, or unset it"));
        }
        let mut config = Self::default();
        for key in KEYS {
            let name = variable_of(key);
            if let Some(value) = variable(&name).filter(|value| !value.is_empty()) {
                config
                    .environment
                    .set(key, value)
                    .map_err(|why| format!("the environment's {name}: {why}"))?;
            }
        }
        if let Some(dir) = dir {
            let path = dir.join(FILE);
            config.file = Source::of_file(&path).map_err(|why| format!("{}: {why}", path.display()))?;
            if config.file.tls.is_none() && locate(&dir.join(TLS_DIR), CA_FILE).exists() {
                config.file.tls = Some(TLS_DIR.to_owned());
            }
            config.dir = dir;
        }
        Ok(config)
    }

    /// The addresses of the cluster, if any are configured.
    #[must_use]
    pub fn manager(&self) -> Option<&[String]> {
        self.environment.manager.as_deref().or(self.file.manager.as_deref())
    }

    /// The file of the cluster key for a command; `None` if there is none, or a stronger source names a certificate
    /// directory.
    ///
    /// # Errors
    /// The path begins with `~`, and the home directory is not known.
    pub fn key_file(&self, choice: &Choice) -> Result<Option<PathBuf>, String> {
        let sources = [
            (&choice.cluster_key, &choice.tls, Path::new("")),
            (&self.environment.cluster_key_file, &self.environment.tls, Path::new("")),
            (&self.file.cluster_key_file, &self.file.tls, self.dir.as_path()),
        ];
        let first = sources.into_iter().find(|(key, tls, _)| key.is_some() || tls.is_some());
        first.and_then(|(key, _, base)| Some(resolve_path(base, Path::new(key.as_ref()?)))).transpose()
    }

    /// The certificate directory for a command; `None` if it uses no TLS, or a cluster key.
    ///
    /// # Errors
    /// The path begins with `~`, and the home directory is not known.
    pub fn tls_dir(&self, choice: &Choice) -> Result<Option<PathBuf>, String> {
        if self.key_file(choice)?.is_some() {
            return Ok(None);
        }
        let named = choice.tls.as_ref().or(self.environment.tls.as_ref());
        let base = if named.is_some() { Path::new("") } else { self.dir.as_path() };
        let tls = named.or(self.file.tls.as_ref()).filter(|tls| *tls != OFF);
        tls.map(|tls| resolve_path(base, Path::new(tls))).transpose()
    }

    /// The credentials for a command. `ask` is called with the user's name if the password is configured nowhere.
    ///
    /// # Errors
    /// The certificate directory cannot be used, the settings contradict each other, or `ask` fails.
    pub fn credentials(
        &self,
        choice: &Choice,
        ask: impl FnOnce(&str) -> Result<Secret, String>,
    ) -> Result<Credentials, String> {
        let (environment, nothing) = (&self.environment, Source::default());
        // Ignore the file if certificates are named elsewhere. They may be another cluster's, which must not be sent
        // the file's password or token.
        let elsewhere = [&choice.tls, &choice.cluster_key, &environment.tls, &environment.cluster_key_file];
        let file = if elsewhere.iter().any(|named| named.is_some()) { &nothing } else { &self.file };
        let mut credentials = match (self.key_file(choice)?, self.tls_dir(choice)?) {
            (Some(key), _) => ClusterKey::read(&key)?.admin()?,
            (None, Some(dir)) => Credentials::from_dir(dir).map_err(|error| error.text)?,
            (None, None) => Credentials::default(),
        };
        if let Some(name) = environment.member_name.as_ref().or(file.member_name.as_ref()) {
            credentials = credentials.with_member_name(name).map_err(|error| error.text)?;
        }
        if environment.allows_plain.or(file.allows_plain) == Some(true) {
            credentials = credentials.allow_plain();
        }
        let sources = [environment, file];
        let named = sources.map(|source| (source.user.as_ref(), source.token.as_ref()));
        let first =
            [(choice.user.as_ref(), None)].into_iter().chain(named).find(|login| *login != (None, None));
        let credentials = match first.unwrap_or_default() {
            (None, None) => credentials,
            (None, Some(token)) => credentials.with_token(token.expose()),
            (Some(user), None) => {
                let mut own =
                    sources.iter().filter(|source| source.user.as_ref().is_none_or(|named| named == user));
                let password =
                    own.find_map(|source| source.password.clone()).map_or_else(|| ask(user), Ok)?;
                credentials.with_password(user, password.expose())
            }
            (Some(_), Some(_)) => return Err("both a user and a token are configured; remove one".to_owned()),
        };
        if credentials.would_expose_login() {
            let advice = "name the cluster's certificates with --tls DIR, or set GTSTORE_ALLOW_PLAIN=true";
            return Err(format!("a password or token is not sent without encryption; {advice}"));
        }
        credentials.check().map_err(|error| error.text)?;
        Ok(credentials)
    }
}

impl Source {
    fn of_file(path: &Path) -> Result<Self, String> {
        let bytes = match whole_file::read_any(path, CONFIG_BYTES_MAX) {
            Ok(bytes) => bytes,
            // Treat an unreachable file as missing, because a service may run with a home directory that it cannot
            // enter.
            Err(error) if error.kind() == ErrorKind::NotFound || !path.exists() => return Ok(Self::default()),
            Err(error) => return Err(error.to_string()),
        };
        let source = Self::parse(str::from_utf8(&bytes).map_err(|_| "it is not UTF-8 text")?)?;
        let is_shared = path.metadata().map_err(|error| error.to_string())?.permissions().mode() & 0o077 != 0;
        if is_shared && (source.password.is_some() || source.token.is_some()) {
            return Err(
                "it holds a secret, and other users have access to it; run `chmod 600` on it".to_owned()
            );
        }
        Ok(source)
    }

    fn parse(text: &str) -> Result<Self, String> {
        let table = toml::parse(text)
            .map_err(|fault| format!("line {} is not TOML, as in user = \"ann\"", fault.line))?;
        let mut source = Self::default();
        for (key, value) in &table {
            let outcome = match value.get_ref() {
                DeValue::String(text) => source.set(key.get_ref(), text.to_string()),
                DeValue::Boolean(flag) => source.set(key.get_ref(), flag.to_string()),
                _ => Err("the value must stand in quotes".to_owned()),
            };
            outcome.map_err(|why| format!("line {}: {why}", toml::line_at(text, key.span().start)))?;
        }
        Ok(source)
    }

    fn set(&mut self, key: &str, value: String) -> Result<(), String> {
        match key {
            "manager" => self.manager = Some(addr_list(&value)?),
            "tls" => self.tls = Some(value),
            "cluster_key_file" => self.cluster_key_file = Some(value),
            "member_name" => self.member_name = Some(value),
            "user" => self.user = Some(value),
            "password" => self.password = Some(Secret::new(value)),
            "token" => self.token = Some(Secret::new(value)),
            "allow_plain" => self.allows_plain = Some(value.parse().map_err(|_| "it is true or false")?),
            _ => return Err(format!("the keys are {}", KEYS.join(", "))),
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use gtstore_protocol::wire::hello::Login;

    /// The login that results from a file, an environment and the options, as `user:password` or the token.
    fn login(file: &str, environment: &[(&str, &str)], choice: &Choice) -> Result<String, String> {
        let dir = tempfile::tempdir().unwrap();
        std::fs::create_dir(dir.path().join(TLS_DIR)).unwrap();
        let authority = rcgen::generate_simple_self_signed([]).unwrap().cert;
        std::fs::write(dir.path().join(TLS_DIR).join(CA_FILE), authority.pem()).unwrap();
        std::fs::write(dir.path().join(FILE), file).unwrap();
        let mode = if file.contains("# shared") { 0o644 } else { 0o600 };
        std::fs::set_permissions(dir.path().join(FILE), PermissionsExt::from_mode(mode)).unwrap();
        let variable =
            |name: &str| environment.iter().find(|pair| pair.0 == name).map(|pair| pair.1.to_owned());
        let config = Config::read_from(Some(dir.path().to_owned()), variable)?;
        let credentials = config.credentials(choice, |_| Ok(Secret::new("typed")))?;
        Ok(match credentials.login() {
            Some(Login::Password { user, password }) => format!("{user}:{}", password.expose()),
            Some(Login::Token(token)) => token.expose().to_owned(),
            None => String::new(),
        })
    }

    const ANN: &str = "user = 'ann'\npassword = 'sesame'";

    #[test]
    fn options_come_before_the_environment_and_that_before_the_file() {
        let (usual, bob) = (Choice::default(), Choice { user: Some("bob".to_owned()), ..Choice::default() });
        assert_eq!(login(ANN, &[], &usual).unwrap(), "ann:sesame");
        assert_eq!(login(ANN, &[("GTSTORE_TOKEN", "ticket")], &usual).unwrap(), "ticket");
        assert_eq!(login(ANN, &[("GTSTORE_PASSWORD", "other")], &usual).unwrap(), "ann:other");
        assert_eq!(login(ANN, &[("GTSTORE_TOKEN", "ticket")], &bob).unwrap(), "bob:typed");
    }

    #[test]
    fn an_empty_variable_never_chooses_the_default_cluster() {
        for name in TARGETS {
            assert!(login(ANN, &[(name, "")], &Choice::default()).unwrap_err().contains(name));
        }
        assert_eq!(login(ANN, &[("GTSTORE_TOKEN", "")], &Choice::default()).unwrap(), "ann:sesame");
    }

    #[test]
    fn the_strongest_source_decides_between_a_cluster_key_and_a_certificate_directory() {
        let key = |variable: &'static str, choice: Choice| {
            let config =
                Config::read_from(None, |name| (name == variable).then(|| "set".to_owned())).unwrap();
            let (key, tls) = (config.key_file(&choice).unwrap(), config.tls_dir(&choice).unwrap());
            assert_ne!(key.is_some(), tls.is_some());
            key
        };
        let typed = || Some("typed".to_owned());
        assert_eq!(key("GTSTORE_CLUSTER_KEY_FILE", Choice::default()), Some("set".into()));
        assert_eq!(key("GTSTORE_CLUSTER_KEY_FILE", Choice { tls: typed(), ..Choice::default() }), None);
        assert_eq!(
            key("GTSTORE_TLS", Choice { cluster_key: typed(), ..Choice::default() }),
            Some("typed".into())
        );
    }

    #[test]
    fn a_token_loses_its_newline_and_a_password_keeps_its_spaces() {
        let usual = Choice::default();
        assert_eq!(login("", &[("GTSTORE_TOKEN", "ticket\r\n")], &usual).unwrap(), "ticket");
        assert_eq!(login(ANN, &[("GTSTORE_PASSWORD", " other ")], &usual).unwrap(), "ann: other ");
    }

    #[test]
    fn a_secret_goes_neither_to_another_cluster_nor_unencrypted() {
        let off = Choice { tls: Some(OFF.to_owned()), ..Choice::default() };
        assert_eq!(login(ANN, &[], &off).unwrap(), "");
        assert!(login("", &[("GTSTORE_TOKEN", "ticket")], &off).unwrap_err().contains("--tls DIR"));
        let allowed = [("GTSTORE_TOKEN", "ticket"), ("GTSTORE_ALLOW_PLAIN", "true")];
        assert_eq!(login("", &allowed, &off).unwrap(), "ticket");
    }

    #[test]
    fn a_wrong_file_is_explained_without_its_secret() {
        for (file, said) in [
            ("user = 'ann'\npassword = sesame", "line 2"),
            ("pasword = 'sesame'", "the keys are"),
            ("token = 'sesame' # shared", "chmod 600"),
            ("token = 'sesame'\nuser = 'ann'", "remove one"),
            (&format!("#{}\ntoken = 'sesame'", "-".repeat(CONFIG_BYTES_MAX)), "over the limit"),
            (
                &format!("a = {}1{}", format!("{{{}a = ", "a.".repeat(74)).repeat(75), "}".repeat(75)),
                "line 1",
            ),
        ] {
            let why = login(file, &[], &Choice::default()).unwrap_err();
            assert!(why.contains(said) && !why.contains("sesame"), "{why}");
        }
    }
}

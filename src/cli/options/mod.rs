//! The parsed form of a command line: the command and the options of its requests.

mod access;
mod certs;
mod cluster;
mod files;

pub(crate) use access::{AccessAction, PasswordSource};
pub(crate) use certs::{CertsAction, Invite};
pub(crate) use cluster::{Balance, ClusterAction, Named, Typed};
pub(crate) use files::{Charset, Choices, Export, FileFormat, Import, Syntax};

use crate::client::{self, Condition, Context, Key, StoreOptions};
use crate::ring::{Profile, SettingsChoice};
use crate::shell::config;
use std::str::FromStr;
use std::time::Duration;

/// The manager's default address.
pub(crate) const MANAGER_DEFAULT: &str = "127.0.0.1:7400";

/// How results are printed.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(crate) enum Format {
    /// For people; may change.
    #[default]
    Table,
    /// One JSON value per command; stable.
    Json,
    /// Tab-separated fields; stable.
    Plain,
}

/// Options shared between commands.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Globals {
    pub(crate) store: StoreOptions,
    pub(crate) login: config::Choice,
    pub(crate) format: Format,
    pub(crate) context: Option<Context>,
}

/// A command with its arguments.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum Command {
    Put {
        key: Key,
        value: String,
    },
    /// `put KEY --file PATH`.
    PutFile {
        key: Key,
        path: String,
        condition: Option<Condition>,
    },
    /// An atomic operation on a key of a strong keyspace.
    Strong {
        key: Key,
        command: client::Command,
    },
    Lock(Locked),
    Get {
        key: Key,
        /// Whether one owner's copy is enough.
        is_local: bool,
        /// Where the value is written instead of being printed.
        file: Option<String>,
    },
    Delete {
        key: Key,
    },
    DeleteMany {
        keys: Vec<Key>,
    },
    /// `del --prefix`, or `del --all` with an empty one.
    DeletePrefix {
        prefix: Key,
        /// Whether the question is answered already.
        yes: bool,
    },
    Erase {
        erasure: client::Erasure,
        /// Whether the question about a prefix is answered already.
        yes: bool,
    },
    Keys {
        prefix: Key,
    },
    GetMany {
        keys: Vec<Key>,
    },
    /// `mget --all`.
    GetAll {
        keys: Vec<Key>,
    },
    /// `mput`.
    PutAll {
        pairs: Vec<(Key, String)>,
    },
    /// `txn`.
    Transaction {
        source: Source,
        prepares: bool,
    },
    /// `tx list`.
    ListPrepared,
    /// `tx commit`, or else `tx abort`, of the transaction whose id begins with `prefix`.
    Decide {
        prefix: String,
        commits: bool,
    },
    Siblings {
        key: Key,
    },
    Resolve {
        key: Key,
        choice: Choice,
    },
    /// The short form `--put K --val V`.
    ShortPut {
        key: Key,
        value: String,
    },
    /// The short form `--get K`.
    ShortGet {
        key: Key,
    },
    Import(Import),
    Export(Export),
    Owners {
        key: Key,
    },
    Dump {
        node: Option<u32>,
    },
    Status,
    Ring,
    Heat,
    Hints,
    Repair(Repair),
    Health,
    /// `health --watch`.
    HealthWatch,
    /// `cluster ...`.
    Cluster(ClusterAction),
    /// `whoami`, `user ...`, `token ...` and `security ...`.
    Access(Box<AccessAction>),
    /// `certs ...`.
    Certs(CertsAction),
    Query,
    TraceGet {
        key: Key,
    },
    TracePut {
        key: Key,
        value: String,
    },
    KeyspaceCreate {
        name: String,
        choice: SettingsChoice,
    },
    KeyspaceSet {
        name: String,
        choice: SettingsChoice,
    },
    KeyspaceRename {
        name: String,
        new: String,
    },
    KeyspaceDelete {
        name: String,
        yes: bool,
    },
    KeyspaceList,
    Shell(Vocabulary),
    Dev(DevOptions),
    Ready(Ready),
    /// `completions SHELL`, with that shell's script.
    Completions(&'static str),
    /// `man [DIR]`.
    Manual(Option<String>),
}

/// Where the text of a transaction is.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum Source {
    /// On the command line.
    Text(String),
    /// In this file; `-` is standard input.
    File(String),
}

/// The words that the interactive shell takes.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Vocabulary {
    /// The commands of `gtstore`.
    Own,
    /// Those of the sharded store.
    Sharded,
}

/// How `resolve` replaces the versions.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum Choice {
    /// Keep the version with this number, counted from 1.
    KeepNumber(usize),
    /// Keep the version with this dot.
    KeepDot(String),
    /// Write a new value.
    Value(String),
    /// Keep the version with the highest stamp.
    Latest,
    /// Delete the key.
    Delete,
}

/// `ready`: the server's HTTP address (`None` for this machine's), and how long to ask again.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Ready {
    pub(crate) addr: Option<String>,
    pub(crate) wait_ms: u64,
}

/// `repair`: the sector (`None` for all), and whether to wait for completion.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Repair {
    pub(crate) sector: Option<u16>,
    pub(crate) waits: bool,
}

/// `lock`: the lock, and the command to run under it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Locked {
    pub(crate) name: String,
    pub(crate) lease: Duration,
    /// How long to wait while another holds the lock.
    pub(crate) wait: Duration,
    /// The program and its arguments, which are the last words of the command line.
    pub(crate) command: Vec<String>,
}

/// `dev`.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct DevOptions {
    pub(crate) nodes: usize,
    /// Whether `--nodes` was given, in which case a smaller existing cluster grows.
    pub(crate) nodes_given: bool,
    /// Copies of each key in a new cluster.
    pub(crate) rep: u8,
    /// Whether `--rep` was given, in which case an existing cluster must match it.
    pub(crate) rep_given: bool,
    pub(crate) profile: Option<Profile>,
    pub(crate) data_dir: Option<String>,
    /// Passed to each node as typed.
    pub(crate) cache_bytes: Option<String>,
    /// Options about HTTP, passed to every server as typed.
    pub(crate) http_args: Vec<String>,
    /// Whether the OS chooses all ports.
    pub(crate) any_ports: bool,
    /// Whether a new cluster is closed.
    pub(crate) secure: bool,
    pub(crate) shell: bool,
    pub(crate) vocabulary: Vocabulary,
}

impl Command {
    /// The key that the command writes, if it is just one.
    pub(crate) fn key(&self) -> Option<&Key> {
        let (Command::Put { key, .. }
        | Command::PutFile { key, .. }
        | Command::ShortPut { key, .. }
        | Command::TracePut { key, .. }
        | Command::Delete { key }
        | Command::Strong { key, .. }
        | Command::Resolve { key, .. }) = self
        else {
            return None;
        };
        Some(key)
    }

    /// Whether the command takes its data from standard input.
    pub(crate) fn reads_stdin(&self) -> bool {
        matches!(self, Command::PutFile { path, .. } if path == "-")
            || matches!(self, Command::Certs(CertsAction::Join { .. }))
            || matches!(self, Command::Import(import) if import.files.iter().any(|file| file == "-"))
    }
}

impl Default for Globals {
    fn default() -> Self {
        Self {
            store: StoreOptions::new(MANAGER_DEFAULT),
            login: config::Choice::default(),
            format: Format::Table,
            context: None,
        }
    }
}

impl FromStr for Format {
    type Err = ();
    fn from_str(text: &str) -> Result<Self, ()> {
        match text {
            "table" => Ok(Format::Table),
            "json" => Ok(Format::Json),
            "plain" => Ok(Format::Plain),
            _ => Err(()),
        }
    }
}

//! The parsed form of a command line: the command and the options of its requests.

mod cluster;

pub(crate) use cluster::{Balance, ClusterAction, Named, Typed};

use crate::client::{self, Condition, Context, StoreOptions};
use crate::ring::{Conflict, Durability, Profile};
use std::str::FromStr;
use std::time::Duration;

/// The manager's default address.
pub(crate) const MANAGER_DEFAULT: &str = "127.0.0.1:7400";
/// The environment variable that provides a default for `--manager`.
pub(crate) const MANAGER_VARIABLE: &str = "GTSTORE_MANAGER";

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

/// How a file of keys and values is written.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum FileFormat {
    /// An object per line.
    JsonLines,
    /// Key, tab, value.
    Tabs,
}

/// Options shared between commands.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Globals {
    pub(crate) store: StoreOptions,
    pub(crate) format: Format,
    pub(crate) context: Option<Context>,
}

/// A command with its arguments.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum Command {
    Put {
        key: String,
        value: String,
    },
    /// `put KEY --file PATH`.
    PutFile {
        key: String,
        path: String,
        condition: Option<Condition>,
    },
    /// An atomic operation on a key of a strong keyspace.
    Strong {
        key: String,
        command: client::Command,
    },
    Lock(Locked),
    /// `get KEY --local`.
    GetLocal {
        key: String,
    },
    Get {
        key: String,
    },
    Delete {
        key: String,
    },
    GetMany {
        keys: Vec<String>,
    },
    /// `mget --all`.
    GetAll {
        keys: Vec<String>,
    },
    /// `mput`.
    PutAll {
        pairs: Vec<(String, String)>,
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
        key: String,
    },
    Resolve {
        key: String,
        choice: Choice,
    },
    /// The short form `--put K --val V`.
    ShortPut {
        key: String,
        value: String,
    },
    /// The short form `--get K`.
    ShortGet {
        key: String,
    },
    Import {
        file: String,
        format: Option<FileFormat>,
    },
    Export {
        file: String,
        format: Option<FileFormat>,
    },
    Owners {
        key: String,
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
    Query,
    TraceGet {
        key: String,
    },
    TracePut {
        key: String,
        value: String,
    },
    KeyspaceCreate(NewKeyspace),
    KeyspaceList,
    Shell(Vocabulary),
    Dev(DevOptions),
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

/// `repair`: the sector (`None` for all), and whether to wait for completion.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Repair {
    pub(crate) sector: Option<u16>,
    pub(crate) waits: bool,
}

/// `keyspace create`. N defaults to the cluster's, R and W to a majority.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct NewKeyspace {
    pub(crate) name: String,
    pub(crate) n: Option<u8>,
    pub(crate) r: Option<u8>,
    pub(crate) w: Option<u8>,
    pub(crate) conflict: Conflict,
    pub(crate) durability: Durability,
    pub(crate) strong: bool,
}

/// `lock`: the lock, and the command to run under it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Locked {
    pub(crate) name: String,
    pub(crate) lease: Duration,
    /// How long to wait while another holds the lock.
    pub(crate) wait: Duration,
    pub(crate) program: String,
    pub(crate) arguments: Vec<String>,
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
    /// Whether the OS chooses all ports.
    pub(crate) any_ports: bool,
    pub(crate) shell: bool,
    pub(crate) vocabulary: Vocabulary,
}

impl Default for Globals {
    fn default() -> Self {
        Self { store: StoreOptions::new(MANAGER_DEFAULT), format: Format::Table, context: None }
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

impl FromStr for FileFormat {
    type Err = ();
    fn from_str(text: &str) -> Result<Self, ()> {
        match text {
            "jsonl" | "json" | "ndjson" => Ok(FileFormat::JsonLines),
            "tsv" | "tab" | "txt" => Ok(FileFormat::Tabs),
            _ => Err(()),
        }
    }
}

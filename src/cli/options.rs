//! The command line as a value: what is to be done, and on which terms.

mod cluster;

pub(crate) use cluster::{Balance, ClusterAction, Named, Typed};

use crate::client::{Context, StoreOptions};
use crate::ring::{Conflict, Durability, Profile};
use std::str::FromStr;

/// Where a manager listens unless told otherwise.
pub(crate) const MANAGER_DEFAULT: &str = "127.0.0.1:7400";
/// The environment's `--manager`.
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

/// Options that every command takes, before or after it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Globals {
    pub(crate) store: StoreOptions,
    pub(crate) format: Format,
    pub(crate) context: Option<Context>,
}

/// What is to be done.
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
    Siblings {
        key: String,
    },
    Resolve {
        key: String,
        choice: Choice,
    },
    /// The assignment's `--put K --val V`.
    ShortPut {
        key: String,
        value: String,
    },
    /// The assignment's `--get K`.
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
    /// Who the members are and what they own.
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
    Shell,
    Dev(DevOptions),
}

/// What is to become of the versions.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum Choice {
    /// The one of this number, from 1.
    KeepNumber(usize),
    /// The one of this name.
    KeepDot(String),
    /// A value that takes the place of all.
    Value(String),
    /// The one with the highest stamp.
    Latest,
    /// None.
    Delete,
}

/// `repair`: of which sector if not of all, and whether to wait for its end.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Repair {
    pub(crate) sector: Option<u16>,
    pub(crate) waits: bool,
}

/// `keyspace create`: what is left out follows the cluster.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct NewKeyspace {
    pub(crate) name: String,
    pub(crate) n: Option<u8>,
    pub(crate) r: Option<u8>,
    pub(crate) w: Option<u8>,
    pub(crate) conflict: Conflict,
    pub(crate) durability: Durability,
}

/// `dev`.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct DevOptions {
    pub(crate) nodes: usize,
    /// Whether that was said, and an old cluster of fewer is to have more.
    pub(crate) nodes_given: bool,
    /// Copies of each key in a new cluster.
    pub(crate) rep: u8,
    /// Whether that was said, and must be so in an existing one too.
    pub(crate) rep_given: bool,
    pub(crate) profile: Option<Profile>,
    pub(crate) data_dir: Option<String>,
    /// For each node, as it was typed.
    pub(crate) cache_bytes: Option<String>,
    /// Every port is the system's choice.
    pub(crate) any_ports: bool,
    pub(crate) shell: bool,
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

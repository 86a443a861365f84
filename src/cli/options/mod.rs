//! The parsed form of a command line: the arguments of commands, and the options of their requests.

mod cluster;
mod files;

pub(crate) use cluster::{Balance, Named, Typed};
pub(crate) use files::{Charset, Choices, Databases, Export, FileFormat, Import, Syntax};

use gtstore_client::StoreOptions;
use gtstore_protocol::ring::Profile;
use gtstore_server::config;
use std::str::FromStr;
use std::time::Duration;

const MANAGER_DEFAULT: &str = "127.0.0.1:7400";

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
    /// Whether `--routing` was given, with the command or when its shell was started.
    pub(crate) has_routing: bool,
}

/// A command that takes over the terminal, or describes all commands.
pub(crate) enum Program {
    Shell(Vocabulary),
    Dev(DevOptions),
    Lock(Locked),
    /// `completions SHELL`, with that shell's script.
    Completions(&'static str),
    /// `man [DIR]`.
    Manual(Option<String>),
}

/// The set of commands that the interactive shell accepts.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Vocabulary {
    /// The commands of `gtstore`.
    Own,
    /// The commands of `--words sharded`.
    Sharded,
}

/// How `resolve` replaces a key's concurrent versions (siblings).
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum Choice {
    /// Keep the version with this number, counted from 1.
    KeepNumber(usize),
    /// Keep the version with this write id (dot), as `siblings` prints it.
    KeepDot(String),
    /// Write a new value.
    Value(String),
    /// Keep the version with the latest timestamp.
    Latest,
    Delete,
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

#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct DevOptions {
    pub(crate) nodes: usize,
    /// Whether `--nodes` was given, in which case a smaller existing cluster grows.
    pub(crate) nodes_given: bool,
    /// The number of managers: 1, 3 or 5. `None` keeps an existing cluster's number, and gives a new cluster one.
    pub(crate) managers: Option<usize>,
    /// Copies of each key in a new cluster.
    pub(crate) rep: u8,
    /// Whether `--rep` was given, in which case an existing cluster must match it.
    pub(crate) rep_given: bool,
    pub(crate) profile: Option<Profile>,
    pub(crate) data_dir: Option<String>,
    /// The value of `--cache-bytes`, which is passed to each node as typed.
    pub(crate) cache_bytes: Option<String>,
    /// Options about HTTP, passed to every server as typed.
    pub(crate) http_args: Vec<String>,
    /// Options about Redis, passed to every node as typed.
    pub(crate) redis_args: Vec<String>,
    /// The value of `--sentinel`. If it has a port, that is the first node's.
    pub(crate) sentinel: Option<String>,
    /// Whether the OS chooses all ports.
    pub(crate) any_ports: bool,
    /// Whether a new cluster is secure.
    pub(crate) secure: bool,
    /// Whether a password for Redis clients is read and set, once the cluster serves.
    pub(crate) sets_redis_password: bool,
    pub(crate) shell: bool,
    pub(crate) vocabulary: Vocabulary,
}

impl Default for Globals {
    fn default() -> Self {
        Self {
            store: StoreOptions::new(MANAGER_DEFAULT),
            login: config::Choice::default(),
            format: Format::Table,
            has_routing: false,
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

//! The readers of the import formats, one per file. Each recognises its format in a `Sample`, and reads an `Input` into
//! a `Sink`.
//!
//! A reader fails a single record where the next one can still be found, and otherwise refuses the file. It holds one
//! record at a time, except that settings files are read whole.

pub(super) mod csv;
mod env;
pub(super) mod formula;
mod ini;
pub(super) mod input;
pub(super) mod json;
pub(super) mod layout;
mod properties;
pub(super) mod rdb;
pub(super) mod redis;
pub(super) mod settings;
pub(super) mod table;
mod toml;
pub(super) mod tsv;
mod yaml;

use super::record::Sink;
use crate::options::Syntax;
use gtstore_values::rdb::Server;
use input::Input;
use std::io;

/// How a file is to be read.
pub(super) enum Plan {
    Empty,
    Json(json::Json),
    Table(table::Table),
    RedisCommands,
    RedisSnapshot(Server),
    Settings(Syntax),
}

impl Plan {
    pub(super) fn read(&self, input: &mut Input, sink: &mut Sink<'_>) -> io::Result<()> {
        match self {
            Plan::Empty => Ok(()),
            Plan::Json(json) => json.read(input, sink),
            Plan::Table(table) => table.read(input, sink),
            Plan::RedisCommands => redis::read(input, sink),
            Plan::RedisSnapshot(_) => rdb::read(input, sink),
            Plan::Settings(syntax) => settings::read(*syntax, input, sink),
        }
    }

    /// Completes the sentence "FILE is taken for".
    pub(super) fn describe(&self) -> String {
        match self {
            Plan::Empty => "an empty file".to_owned(),
            Plan::Json(json) => json.describe(),
            Plan::Table(table) => table.describe(),
            Plan::RedisCommands => "commands of Redis".to_owned(),
            Plan::RedisSnapshot(server) => format!("a snapshot of {} (RDB)", server.name()),
            Plan::Settings(syntax) => settings::describe(*syntax).to_owned(),
        }
    }
}

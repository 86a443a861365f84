//! The parsed form of the `cluster` subcommands.

use crate::exit::Failure;
use gtstore_admin::names::Names;
use gtstore_protocol::ring::{Change, Table};
use gtstore_protocol::types::{NodeId, SectorId};
use gtstore_server::args;
use std::fmt;
use std::str::FromStr;

/// The quantity that a rebalance evens out.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Balance {
    Count,
    Load,
}

impl FromStr for Balance {
    type Err = ();
    fn from_str(text: &str) -> Result<Self, ()> {
        match text {
            "count" => Ok(Balance::Count),
            "load" => Ok(Balance::Load),
            _ => Err(()),
        }
    }
}

/// A node, as it was typed.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum Named {
    Id(NodeId),
    Addr(String),
    /// The node's name, or the host of its address if that has the default port.
    Name(String),
}

/// A change whose nodes are yet to be looked up.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum Typed {
    Join(Named),
    Leave(Named),
    Replace { dead: Named, by: Option<Named> },
    Move { to: Named, first: SectorId, last: SectorId },
    Weight { node: Named, weight: u16 },
    Balance,
}

impl Typed {
    /// The change with its nodes resolved by `find`.
    pub(crate) fn meant(&self, find: impl Fn(&Named) -> Result<NodeId, Failure>) -> Result<Change, Failure> {
        Ok(match self {
            Typed::Join(node) => Change::Join(find(node)?),
            Typed::Leave(node) => Change::Leave(find(node)?),
            Typed::Replace { dead, by } => {
                Change::Replace { dead: find(dead)?, by: by.as_ref().map(find).transpose()? }
            }
            Typed::Move { to, first, last } => Change::Move { to: find(to)?, first: *first, last: *last },
            Typed::Weight { node, weight } => Change::Weight { node: find(node)?, weight: *weight },
            Typed::Balance => Change::Balance { load: 0 },
        })
    }
}

impl Named {
    /// The members that match this id, address or name.
    pub(crate) fn members(&self, table: &Table, names: &Names) -> Vec<NodeId> {
        match self {
            Named::Id(node) => table.members.get(node).map(|_| *node).into_iter().collect(),
            Named::Addr(word) | Named::Name(word) => names.find(table, word),
        }
    }
}

impl FromStr for Named {
    type Err = ();
    fn from_str(text: &str) -> Result<Self, ()> {
        match text.parse() {
            Ok(0) => Err(()),
            Ok(id) => Ok(Named::Id(NodeId(id))),
            Err(_) if text.is_empty() => Err(()),
            Err(_) => Ok(args::check_addr(text).map_or_else(|_| Named::Name(text.to_owned()), Named::Addr)),
        }
    }
}

impl fmt::Display for Named {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Named::Id(node) => write!(f, "node {node}"),
            Named::Addr(addr) => write!(f, "node at {addr}"),
            Named::Name(name) => write!(f, "node named '{}'", name.escape_debug()),
        }
    }
}

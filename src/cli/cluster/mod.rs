//! Commands that inspect or change the cluster. Most files are named after their command;
//! `membership` has `cluster join` and its relatives, `plan` prints their result, and `replace` guards evictions.
//! `driver` runs the procedures that the HTTP API runs too, and `creation` creates keyspaces for other commands.

pub(super) mod activity;
pub(super) mod audit;
pub(super) mod copies;
pub(super) mod creation;
pub(super) mod driver;
pub(super) mod dump;
pub(super) mod failover;
pub(super) mod health;
pub(super) mod heat;
pub(super) mod hints;
pub(super) mod keyspace;
pub(crate) mod load;
pub(super) mod loss;
pub(super) mod managers;
pub(super) mod membership;
pub(super) mod placement;
mod plan;
pub(super) mod query;
pub(super) mod ready;
pub(super) mod repair;
mod replace;
pub(super) mod report;
pub(super) mod retire;
pub(super) mod ring;
pub(super) mod status;
pub(super) mod transfers;
pub(super) mod upgrade;
mod versions;

//! One scenario for each rule of strong keyspaces. It runs as it is, and again with the bug that breaks the rule.

mod calls;
mod checkpoints;
mod cluster;
mod disks;
mod frames;
mod gets;
mod keyspaces;
mod lifetimes;
mod limits;
mod listing;
mod losses;
mod moves;
mod prepared;
mod resize;
mod retries;
mod steps;
mod sweep;
mod terms;
mod transactions;

use cluster::Cluster;
use cluster::Kind::{Forward, Proposal, Question, Vote};
use gtstore_protocol::mutant::{Mutant, Planted};
use gtstore_protocol::ring::Durability;
use gtstore_protocol::wire::client::{Action, Condition};

/// Clients get the `right` answers in a scenario, and the `wrong` ones if the bug is planted.
#[track_caller]
fn shows<const N: usize>(
    bug: Mutant,
    right: [&str; N],
    wrong: [&str; N],
    scenario: impl Fn(Planted) -> [String; N],
) {
    assert_eq!(scenario(Planted::NONE), right);
    assert_eq!(scenario(Planted::one(bug)), wrong, "with {bug:?}");
}

//! Scenarios of the default keyspace, with three copies and quorums of two, on real nodes. A scenario runs as it is,
//! and again with the bug that breaks its rule.

mod calls;
mod copies;
mod damage;
mod deletes;
mod stamps;
mod writes;

use super::cluster::Cluster;
use super::cluster::Kind::{Reap, Store, Transfer};
use super::shows;
use gtstore_protocol::mutant::{Mutant, Planted};
use gtstore_protocol::ring::Durability;

const OWNERS: [u32; 3] = [1, 2, 3];
const NODES: [u32; 4] = [1, 2, 3, 4];

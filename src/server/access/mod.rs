//! The access list in the two servers: its file, its messages, and the requests about it. It runs beside the machines
//! of node and manager, which know nothing of it.

mod exposure;
mod file;
mod issuer;
mod manager;
mod node;
mod requests;

pub(super) use exposure::Exposure;
pub(super) use manager::ManagerAccess;
pub(super) use node::NodeAccess;
pub(super) use requests::Asked;

use super::net::Net;
use crate::types::ConnId;

/// Whether the other end of a connection has shown a member's certificate.
fn is_certified(net: &Net, conn: ConnId) -> bool {
    net.proof(conn).and_then(|proof| proof.certificate).is_some_and(|certificate| certificate.is_member)
}

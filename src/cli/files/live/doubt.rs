//! The reasons why a copy that equals its source may still lack writes, in the words that the user reads.

use super::address::Peer;
use std::fmt;

/// Why the source's silence does not show that its writers have stopped.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum Doubt {
    /// The servers around the source have not been asked yet, or its sentinels have had no time to speak.
    Unasked,
    /// The source is a replica, and is not known to have all writes of its master.
    Behind,
    /// A new connection to the source's address reaches a server with other writes.
    Repointed,
    /// This server was a replica, has become a master, and has been written since.
    Promoted(Peer),
    /// This server shared the source's history, and now has keys of another history. It may yet return.
    Estranged(Peer),
    /// This server has left the source and cannot be asked, so it may have been promoted.
    Silent(Peer),
    /// Sentinels name this master. It may be another address of the source, or its successor.
    Named(Peer),
}

impl Doubt {
    /// Whether waiting cannot dispel it.
    pub(super) fn is_final(&self) -> bool {
        matches!(self, Doubt::Repointed | Doubt::Promoted(_))
    }

    /// Whether another server is known to have other data, so that the user should hear of it before the switch.
    pub(super) fn is_alarming(&self) -> bool {
        self.is_final() || matches!(self, Doubt::Estranged(_))
    }
}

impl fmt::Display for Doubt {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Doubt::Unasked => write!(out, "it is not known yet whether the source has been replaced"),
            Doubt::Behind => write!(out, "the source is a replica, and may lack its master's latest writes"),
            Doubt::Repointed => {
                write!(out, "the source's address now leads to another server, with other writes")
            }
            Doubt::Promoted(peer) => {
                write!(out, "the replica {peer} has been promoted, and has changes that the source lacks")
            }
            Doubt::Estranged(peer) => {
                write!(
                    out,
                    "{peer} no longer replicates with the source, and may have writes that the source lacks"
                )
            }
            Doubt::Silent(peer) => {
                write!(
                    out,
                    "{peer} no longer replicates with the source, and cannot be asked whether it is a master"
                )
            }
            Doubt::Named(peer) => {
                write!(out, "the sentinels name the master {peer}, which may not be the source")
            }
        }
    }
}

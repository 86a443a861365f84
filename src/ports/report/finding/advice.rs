//! What the operator can do about each finding.

use super::{Finding, Holdup, Sight, WaitsFor};
use gtstore_cluster::access::certs::Concern;

impl Finding {
    /// What the operator can do about it.
    pub(crate) fn advice(&self) -> &'static str {
        match self {
            Finding::NotServing { members, needed } if members < needed => {
                "Start more nodes with gtstore-storage."
            }
            Finding::NotServing { .. } => "Look again in a moment.",
            Finding::StoodIn { .. } => {
                "Where other nodes stand in, only reads and writes with '--strict' need the owners back."
            }
            Finding::NoQuorum { .. } => {
                "Keys that are refused are served again once enough owners are back. Until then a key that has one \
                 copy on a node that is up can be read with '-r 1'."
            }
            Finding::NoMajority { .. } => {
                "No node stands in for the owner of a strong key. Until a majority is back, 'get --local' reads one \
                 copy, which may be old."
            }
            Finding::Split { .. } => {
                "A split cluster: mend the network between the sides, and replace no node. Eventual keys that both \
                 sides have written are merged afterwards."
            }
            Finding::NoWrites { .. } => {
                "Puts go on once enough owners are up whose disks have room and finish syncs."
            }
            Finding::Learners { .. } => {
                "A node that may have lost writes votes again once all owners of a key are up. Start those that are \
                 down. If one is lost for good, its last writes may be too: see 'gtstore help cluster replace'."
            }
            Finding::DiskStalled { .. } => {
                "A node whose disk is stalled stores no copies, so stop no other node. Check its disk and the \
                 kernel's log. It goes on by itself when the disk does."
            }
            Finding::NoTls { .. } => {
                "A node without TLS: restart it with --tls DIR and an invitation from 'gtstore certs invite node \
                 NAME'. Until all nodes have TLS, 'gtstore --tls off health' checks them all."
            }
            Finding::Denies { .. } => {
                "A node that refuses a login which others take: 'gtstore security status' shows whether it has the \
                 latest access list, and its log says why it refuses."
            }
            Finding::Unheard { .. } => {
                "A node that only the manager does not hear must not be replaced. If it dials the wrong address, \
                 restart it with the right one as '--manager'. Otherwise check the network between the two."
            }
            Finding::NoManager { .. } => {
                "Start the manager again. Reads and writes go on without it; no node can join, and no \
                 keyspace be made."
            }
            Finding::ManagerCutOff { .. } => {
                "Reads and writes go on without the manager; no node can join, and no keyspace be made. If this \
                 lasts, check the network between it and the nodes. If it has a new address, restart each node with \
                 that as '--manager'."
            }
            Finding::Unreaped { cause: Holdup::StuckMoves(_) | Holdup::Moves, .. } => {
                "Dead keys stay in memory while their sector moves: see 'gtstore cluster transfers'. If a move is \
                 stuck, bring its nodes back, replace them, or run 'gtstore cluster cancel'."
            }
            Finding::Unreaped { cause: Holdup::Unknown, .. } => {
                "Dead keys that are not reaped take memory. Look for a node that stalls or is overloaded, and run \
                 'gtstore repair'. If they keep growing, delete and expire fewer keys, or add nodes."
            }
            Finding::Unreaped { .. } => {
                "Bring the members back that deleted keys wait for, give them disk space, or replace them. Once a \
                 member has been down for --reap-after, only the keys that it has written wait, if most members and \
                 most owners of a key are up."
            }
            Finding::Clock { .. } => {
                "Set the wrong clock, and keep it right with NTP. Until then values with a TTL may expire early or \
                 late, and the wrong one of two concurrent writes may win."
            }
            Finding::Certificate { concern: Concern { issuer: None, .. }, .. } => {
                "Nobody accepts a server whose certificate is outside its dates. Check its clock. Run 'gtstore certs \
                 renew', or replace your own certificate in its directory."
            }
            Finding::Certificate { .. } => {
                "Clients refuse a chain with a CA that is outside its dates; 'gtstore certs show DIR' lists them. \
                 Replace your own CA. For the cluster's, run 'gtstore certs init DIR' on the manager's directory, and \
                 then 'gtstore certs renew'."
            }
            Finding::Unrenewed { .. } => {
                "A server that cannot renew keeps its certificate until that expires. Remove the cause: it tries again \
                 at least once a minute."
            }
            Finding::ShutOut { .. } => {
                "A node whose certificate has expired or is revoked needs a new one: restart it with an invitation \
                 from 'gtstore certs invite node NAME', or replace your own certificate. It keeps its data. If the \
                 certificate should be valid, compare the clocks."
            }
            Finding::ManagerFull => {
                "Free some space on the manager's disk, or check it: pending changes are then applied. Reads and \
                 writes go on."
            }
            Finding::Node(sight) => sight.advice(),
            Finding::SharedAddress { .. } => {
                "Nodes with the same address: restart each with one of its own that the other machines reach, with \
                 --advertise (and --advertise-clients, if it is given)."
            }
            Finding::TooFar { .. } => {
                "Forwarded requests time out between nodes that are too far apart: bring them closer together. If they \
                 are close, look for a congested link or a machine that is overloaded."
            }
            Finding::GivenUp { .. } => {
                "The copies of an evicted node are rebuilt automatically: 'gtstore cluster transfers' shows \
                 the progress."
            }
            Finding::Short { .. } => {
                "Sectors have all their copies again when their owners are back, or their copies rebuilt."
            }
            Finding::Lost { .. } => {
                "A sector with no copy on a node that is up cannot be read until one of its owners is back."
            }
            Finding::Owed { waits_for, .. } => waits_for.advice(),
            Finding::Lacking { .. } => {
                "Writes that did not fit into the hints ('--hint-bytes') are repaired automatically when the node is \
                 back. While hints are full, a write that needs fallbacks for two owners may fail: restart or \
                 replace the node soon."
            }
            Finding::NoRoom { .. } => {
                "A node whose disk is full: free some space there, or add a node. If there is space, its log \
                 says which limit it has met. Writes are taken again without a restart; reads go on."
            }
            Finding::Damaged { .. } => {
                "The other owners serve and repair damaged sectors: keep them all up. A sector that stays in \
                 quarantine has another damaged copy, or no other copy. Save its data with 'gtstore-storage --dump \
                 DIR --keyspace NAME' and with export ('-r 1' reads a single copy), and import both, in this order, \
                 into a new cluster."
            }
            Finding::Forgetful { .. } => {
                "Stop no other node until the returned one has compared its copies, which takes a moment. Writes \
                 that it missed, or held only in memory, may exist only on the other nodes. After a loss of \
                 data it votes on strong keys again only once all their owners are up, or replaced."
            }
            Finding::Overloaded { .. } => {
                "Nodes that cannot keep up refuse requests that have waited too long, without applying them: reduce \
                 the load, or add nodes. If only one node is overloaded, 'gtstore ring --heat' shows the busiest \
                 sectors."
            }
            Finding::InDoubt { .. } => {
                "A prepared transaction refuses writes to its keys until it is decided. Find out what the program \
                 that prepared it has decided, and run 'gtstore tx commit ID' or 'gtstore tx abort ID'. 'gtstore tx \
                 list' shows them all."
            }
        }
    }
}

impl Sight {
    fn advice(&self) -> &'static str {
        if self.is_up() {
            "A node that some reach and others do not: if this lasts, check the network between them."
        } else if self.replaced_by.is_some() {
            "A node whose directory was lost has joined as a new one. The old one stays down, and its sectors \
             lack a copy until they are rebuilt: see 'gtstore help cluster replace'."
        } else {
            "A node that is down: if its process has ended, start it again from its data directory; its log says \
             why it ended. If the process exists, it is paused, hung or cut off from the network. If it is lost \
             for good, rebuild its copies: see 'gtstore help cluster replace'."
        }
    }
}

impl WaitsFor {
    fn advice(self) -> &'static str {
        match self {
            WaitsFor::Return => "Hints are delivered automatically when their node is back.",
            WaitsFor::Operator => {
                "Hints for a node that lost its directory, or whose sectors are moving, are delivered when that node \
                 is back or is evicted: see 'gtstore help cluster replace'."
            }
            WaitsFor::Heirs => "Hints for an evicted node go to the other owners automatically.",
            WaitsFor::Room => {
                "Hints for a node whose disk is full are delivered automatically once it has room."
            }
        }
    }
}

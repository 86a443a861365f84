//! An outage of one node's machine, as its peers and the clients of its ports see it.
//!
//! The clients' kernels keep what is sent meanwhile, and deliver it some time after the outage, even if the client has
//! closed its connection by then.

use super::World;
use crate::process::ProcId;
use gtstore_protocol::transport::NetEvent;
use gtstore_protocol::types::ConnId;

/// A time in which a node and the rest of the world hear nothing of each other.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Outage {
    pub(crate) proc: ProcId,
    pub(crate) since_us: u64,
    pub(crate) until_us: u64,
    /// When the clients' bytes are delivered. It is not before `until_us`.
    pub(crate) late_us: u64,
    /// Whether the machine stands still. Otherwise it runs, and is off the network.
    pub(crate) is_stall: bool,
}

/// The present outage, which lasts until the clients' bytes are delivered, and those bytes.
#[derive(Default)]
pub(super) struct Outages {
    present: Option<Outage>,
    held: Vec<(ConnId, NetEvent)>,
}

impl World {
    /// Begins an outage, unless there is one.
    pub(crate) fn begin_outage(&mut self, outage: Outage) {
        if self.outages.present.is_some() {
            return;
        }
        self.note(|| format!("{outage:?}"));
        self.outages.present = Some(outage);
        if outage.is_stall {
            self.pause(outage.proc, outage.until_us - self.now_us);
        }
    }

    /// The outage that a node is in.
    pub(crate) fn outage_of(&self, proc: ProcId) -> Option<Outage> {
        self.outages.present.filter(|outage| outage.proc == proc && self.now_us < outage.until_us)
    }

    /// Whether an outage lasts, or its clients' bytes are still in the network.
    pub(crate) fn has_outage(&self) -> bool {
        self.outages.present.is_some()
    }

    /// Whether a process is off the network, so that even the messages on their way to it are lost.
    pub(super) fn is_unplugged(&self, proc: ProcId) -> bool {
        self.outage_of(proc).is_some_and(|outage| !outage.is_stall)
    }

    /// Keeps a client's event in the network, if its node is out or an earlier event is there. Otherwise returns it.
    pub(super) fn hold_in_network(
        &mut self,
        proc: ProcId,
        conn: ConnId,
        event: NetEvent,
    ) -> Option<NetEvent> {
        if self.outage_of(proc).is_none() && self.outages.held.iter().all(|held| held.0 != conn) {
            return Some(event);
        }
        self.outages.held.push((conn, event));
        None
    }

    /// Delivers the clients' bytes once they are due, which ends the outage.
    pub(super) fn follow_outage(&mut self) {
        let Some(Outage { proc, .. }) = self.outages.present.take_if(|it| it.late_us <= self.now_us) else {
            return;
        };
        for (conn, event) in std::mem::take(&mut self.outages.held) {
            if self.node_of(conn).is_some() {
                self.deliver_to_ports(proc, event);
            }
        }
    }
}

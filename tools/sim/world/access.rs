//! Simulates what only a cluster with TLS has: the servers' certificates, and each server's file of users and rights.

use super::{MANAGER, What, World};
use crate::process::{ProcId, Running};
use bytes::Bytes;
use gtstore_access::admin::AccessRequest;
use gtstore_access::copy::NodeCopy;
use gtstore_access::{
    ADMIN, AccessList, Asked, Exposure, Line, ManagerInput, NodeInput, Output, Principal, Requester,
};
use gtstore_manager as manager;
use gtstore_node as node;
use gtstore_protocol::certificate::{Certificate, Fingerprint, Holder, Proof, Signer};
use gtstore_protocol::types::{ConnId, RequestId, WallMs};
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;

/// The connection on which the administrator speaks to the manager.
pub(super) const ADMINISTRATOR: ConnId = ConnId(u64::MAX - 1);
const PEER: SocketAddr = SocketAddr::new(std::net::IpAddr::V4(Ipv4Addr::LOCALHOST), 1);
const WRITE_US: (u64, u64) = (200, 80_000);

fn certificate(proc: ProcId) -> Arc<Certificate> {
    Arc::new(Certificate {
        name: format!("server{}", proc.0),
        holder: Some(Holder(proc.0 as u128)),
        is_member: true,
        hosts: Vec::new(),
        own_hosts: Vec::new(),
        begins: WallMs(0),
        ends: WallMs(u64::MAX),
        fingerprint: Fingerprint::default(),
        key: Fingerprint::default(),
        subject: Signer::default(),
        issuer: Signer::default(),
    })
}

/// The TLS evidence, with a member's certificate, that a server presents in a handshake.
pub(super) fn proof(proc: ProcId) -> Proof {
    Proof { peer: PEER, is_encrypted: true, certificate: Some(certificate(proc)) }
}

impl World {
    /// Starts a server as with `--tls`.
    pub(crate) fn start_secure(&mut self, proc: ProcId, fresh: u128) -> Result<(), String> {
        self.is_secure = true;
        let mut running = self.open(proc, fresh)?;
        if let Running::Node(machine) = running {
            let access = NodeCopy::open(
                self.procs[proc.0].list.read()?,
                true,
                Exposure::default(),
                self.setup.planted,
            )?;
            running = Running::Node(Box::new(machine.with_access(access)));
        }
        self.begin(proc, running);
        self.tell_auth(proc);
        Ok(())
    }

    /// The list in force at a server that is up.
    pub(crate) fn list_of(&self, proc: ProcId) -> Option<&Arc<AccessList>> {
        match &self.procs[proc.0].running {
            Running::Manager(machine) => Some(machine.access_list()),
            Running::Node(machine) => Some(machine.access_list()),
            Running::Client(_) | Running::Down => None,
        }
    }

    /// Sends the manager a request, if the administrator can log in. The reply is added to `told_admin`.
    pub(crate) fn administer(&mut self, id: RequestId, request: AccessRequest) {
        self.administer_at(MANAGER, id, request);
    }

    pub(crate) fn administer_at(&mut self, proc: ProcId, id: RequestId, request: AccessRequest) {
        let line = Line { peer: PEER, protocol: "native", is_encrypted: true };
        let admin = self.list_of(proc).and_then(|list| list.user(ADMIN)).cloned();
        let caller = admin.map(|admin| Requester {
            principal: Principal::User(admin),
            proved_by: "certificate",
            line,
        });
        if caller.is_some() || !self.is_secure {
            let asked = Asked::bare(ADMINISTRATOR, id, request, caller);
            self.tell_manager(proc, manager::io::Input::Access(ManagerInput::Asked(Box::new(asked))));
        }
    }

    pub(super) fn carry_out_access(&mut self, proc: ProcId, output: Output) {
        match output {
            Output::Store(list) => self.write_list(proc, list.to_file().into()),
            Output::InForce => self.tell_auth(proc),
            Output::Node { conn, message } => self.send(conn.0, true, RequestId(0), &message),
            Output::Manager { conn, message } => self.send(conn.0, false, RequestId(0), &message),
            Output::Audit(entry) => self.audited.push(entry),
            // No simulated process applies for a certificate.
            Output::Applicant { .. } | Output::Sign { .. } => {}
        }
    }

    fn tell_auth(&mut self, proc: ProcId) {
        self.procs[proc.0].list.in_auth = self.list_of(proc).cloned();
    }

    fn write_list(&mut self, proc: ProcId, bytes: Bytes) {
        let process = &mut self.procs[proc.0];
        if process.list.draft.replace(bytes).is_some() {
            self.fatal.push(format!("{} writes two access lists at once", process.name));
        }
        let (life, write_us) = (process.life, self.rng.range(WRITE_US.0, WRITE_US.1));
        self.at(self.now_us + write_us, What::ListWritten { proc, life });
    }

    pub(super) fn list_written(&mut self, proc: ProcId, life: u64) {
        let process = &mut self.procs[proc.0];
        let Some(bytes) = process.list.draft.take_if(|_| process.life == life) else { return };
        let is_durable = process.list.full_until_us <= self.now_us;
        // A write that reports failure may still have renamed its file into place, so the new list is sometimes kept.
        if is_durable || self.rng.once_in(4) {
            process.list.durable = Some(bytes);
        }
        let outcome = if is_durable { Ok(()) } else { Err("the disk is full".to_owned()) };
        if self.procs[proc.0].is_manager() {
            self.tell_manager(proc, manager::io::Input::Access(ManagerInput::Stored(outcome)));
        } else {
            self.tell_node(proc, node::io::Input::Access(NodeInput::Stored(outcome)));
        }
    }
}

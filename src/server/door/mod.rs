//! Carries out what the [door](gtstore_ports::door) decides, on the sockets and the threads that check passwords.

mod asked;
mod checkers;

use super::audit;
use super::net::{Net, NetEvent};
use crate::redis::session::Sessions;
use crate::ring::Table;
use crate::types::Now;
use checkers::Checkers;
use gtstore_cluster::access::AccessList;
use gtstore_ports::door::{self, Context, Options, Output};
use std::ops::Deref;
use std::path::Path;
use std::sync::Arc;

pub(super) struct Door {
    door: door::Door,
    /// `None` without `--tls`.
    checkers: Option<Checkers>,
}

impl Door {
    /// Opens the audit in `data_dir` and starts the threads, if `net` has TLS.
    pub(super) fn start(net: &Net, data_dir: &Path, holds_keys: bool) -> Result<Self, String> {
        let start = |_| {
            audit::start(data_dir)?;
            Checkers::start(&net.waker())
                .map_err(|error| format!("cannot start the threads for passwords: {error}"))
        };
        let door =
            door::Door::new(Options { has_tls: net.tls().is_some(), holds_keys, audit: audit::record });
        Ok(Self { door, checkers: net.tls().map(start).transpose()? })
    }

    /// Puts an access list in force.
    pub(super) fn set_list(
        &mut self,
        net: &mut Net,
        now: Now,
        redis: Option<&mut Sessions>,
        list: Arc<AccessList>,
    ) {
        let mut out = Vec::new();
        self.door.set_list(&mut Context { now, proof: &|conn| net.proof(conn), out: &mut out }, list);
        self.carry_out(net, redis, out);
    }

    /// Leaves in `events` only what may pass.
    pub(super) fn screen(
        &mut self,
        net: &mut Net,
        now: Now,
        redis: Option<&mut Sessions>,
        table: Option<&Table>,
        events: &mut Vec<NetEvent>,
    ) {
        let (mut out, checked) = (Vec::new(), self.checkers.iter().flat_map(Checkers::finished));
        let cx = &mut Context { now, proof: &|conn| net.proof(conn), out: &mut out };
        self.door.screen(cx, table, checked, events);
        self.carry_out(net, redis, out);
    }

    /// Passes on the logins that Redis sessions have asked for.
    pub(super) fn log_in(&mut self, net: &mut Net, now: Now, redis: &mut Sessions) {
        let mut out = Vec::new();
        let cx = &mut Context { now, proof: &|conn| net.proof(conn), out: &mut out };
        redis.take_logins().for_each(|(conn, login)| self.door.log_in(cx, conn, login));
        self.carry_out(net, Some(redis), out);
    }

    fn carry_out(&self, net: &mut Net, mut redis: Option<&mut Sessions>, outputs: Vec<Output>) {
        for output in outputs {
            match (output, &mut redis) {
                (Output::SetClosed(is_closed), _) => net.set_closed(is_closed),
                (Output::Admit(conn), _) => net.admit(conn),
                (Output::Dismiss(conn), _) => net.dismiss(conn),
                (Output::TurnAway { conn, why }, _) if why.may_pass() => {
                    net.turn_away_busy(conn, why.to_string())
                }
                (Output::TurnAway { conn, why }, _) => net.turn_away(conn, why.to_string()),
                (Output::End { conn, why }, _) => net.end(conn, &why),
                (Output::Refuse { conn, request, message }, _) => drop(net.send(conn, request, &message)),
                (Output::Check { by, hash, password }, _) => {
                    self.checkers.iter().for_each(|checkers| checkers.begin(by, hash, password.clone()));
                }
                (Output::LoggedIn { conn, answer }, Some(redis)) => redis.answer_login(conn, answer),
                (Output::NewCallers, Some(redis)) => redis.renew_callers(|conn| self.door.caller(conn)),
                (Output::LoggedIn { .. } | Output::NewCallers, None) => {}
            }
        }
    }
}

impl Deref for Door {
    type Target = door::Door;

    fn deref(&self) -> &door::Door {
        &self.door
    }
}

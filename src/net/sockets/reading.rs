//! Reads connections, each within its budget for the turn.

use super::conn::{Budget, Phase, Step};
use super::{Net, NetEvent, lookup};
use gtstore_protocol::types::ConnId;
use gtstore_protocol::wire::frame::parts::{PART, TAKEN};

impl Net {
    /// Reads clients round-robin until their shared budget is spent. The next turn resumes where this one stops.
    pub(super) fn hear_clients(&mut self, events: &mut Vec<NetEvent>) {
        let mut budget = Budget::of_clients(self.expected);
        for _ in 0..self.clients.len() {
            if budget.is_spent() {
                return;
            }
            let Some(conn) = self.clients.pop_front() else { return };
            if self.must_drain(conn) {
                continue;
            }
            let share = budget.share();
            let mut left = share;
            self.take_turn(conn, &mut left, events);
            budget.spend(share, left);
        }
    }

    /// Reads one connection until it is empty or its share of the turn is used up.
    pub(super) fn take_turn(&mut self, conn: ConnId, budget: &mut Budget, events: &mut Vec<NetEvent>) {
        let bytes = budget.bytes;
        self.read_on(conn, budget, events);
        self.received_bytes += (bytes - budget.bytes) as u64;
    }

    fn read_on(&mut self, conn: ConnId, budget: &mut Budget, events: &mut Vec<NetEvent>) {
        loop {
            let Some(mut found) = lookup(&mut self.conns, conn) else { return };
            found.is_ready = false;
            if !found.may_read() {
                return;
            }
            if !found.stream.is_settled() {
                return self.secure(conn, events);
            }
            if let Phase::Web(_) = found.phase {
                self.take_web_turn(conn, budget, events);
                return self.weigh_web(conn);
            }
            if let Phase::Redis(_) = found.phase {
                return self.take_redis_turn(conn, budget, events);
            }
            if found.link.as_ref().is_some_and(|link| link.wants_room()) {
                let may_go_on = self.admit_parts(conn);
                let Some(again) = lookup(&mut self.conns, conn).filter(|_| may_go_on) else { return };
                found = again;
            }
            let step = found.read(&mut self.scratch, budget);
            if matches!(step, Step::Idle | Step::Spent) {
                self.loads.note(conn, found);
            }
            match step {
                Step::Frame(frame) if matches!(frame.kind, PART | TAKEN) && found.link.is_some() => {
                    self.room.leave(found.arriving.take());
                    if let Err(error) = self.take_part(conn, &frame, events) {
                        return self.reject_bytes(conn, &error, events);
                    }
                }
                Step::Frame(frame) => match found.phase {
                    Phase::Asking { .. } | Phase::Serving { .. } => {
                        self.room.leave(found.arriving.take());
                        events.push(NetEvent::Frame { conn, frame });
                    }
                    Phase::AwaitsHello | Phase::AwaitsWelcome { .. } => {
                        self.take_opening(conn, frame, events);
                    }
                    Phase::Connecting { .. }
                    | Phase::Knocks { .. }
                    | Phase::Held { .. }
                    | Phase::Web(_)
                    | Phase::Redis(_)
                    | Phase::Closing => return,
                },
                Step::Large if self.reserve_frame(conn) => {}
                Step::Large | Step::Idle => return,
                Step::Spent => return self.mark_ready(conn),
                Step::Bad(error) => return self.reject_bytes(conn, &error, events),
                Step::Gone(why) => return self.lose(conn, why, events),
            }
        }
    }
}

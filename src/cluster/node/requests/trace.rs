//! The provenance that a coordinator sends with its reply: how many copies answered and, if the client asked for a
//! trace, each node's role and timing.

use gtstore_protocol::quorum::Tally;
use gtstore_protocol::types::{Dot, Instant, NodeId};
use gtstore_protocol::wire::client::{Provenance, TraceRole, TraceStep};

/// A coordinator's record of one request.
#[derive(Debug)]
pub(super) struct Trace {
    coordinator: NodeId,
    started: Instant,
    /// `None` unless the client asked for a trace.
    steps: Option<Vec<TraceStep>>,
}

impl Trace {
    pub(super) fn new(coordinator: NodeId, started: Instant, is_wanted: bool) -> Self {
        let mut trace = Self { coordinator, started, steps: is_wanted.then(Vec::new) };
        trace.push(coordinator, TraceRole::Coordinator, 0);
        trace
    }

    fn push(&mut self, node: NodeId, role: TraceRole, asked_us: u32) {
        if let Some(steps) = &mut self.steps {
            steps.push(TraceStep { node, role, asked_us, answered_us: None, dots: Vec::new() });
        }
    }

    fn micros(&self, now: Instant) -> u32 {
        u32::try_from(now.micros_since(self.started)).unwrap_or(u32::MAX - 1)
    }

    pub(super) fn asked(&mut self, now: Instant, node: NodeId, role: TraceRole) {
        self.push(node, role, self.micros(now));
    }

    /// Records a node's reply, with the dots that it stored or holds.
    pub(super) fn answered(&mut self, now: Instant, node: NodeId, dots: impl Iterator<Item = Dot>) {
        let at = self.micros(now);
        let Some(steps) = &mut self.steps else { return };
        let dots: Vec<Dot> = dots.collect();
        for step in steps.iter_mut().filter(|step| step.node == node) {
            step.answered_us = Some(at);
            step.dots.clone_from(&dots);
        }
    }

    /// Each node's part so far.
    pub(super) fn steps(&self) -> Vec<TraceStep> {
        self.steps.clone().unwrap_or_default()
    }

    /// The provenance for the reply.
    pub(super) fn provenance(&self, tally: &Tally) -> Provenance {
        let small = |count: usize| u8::try_from(count).unwrap_or(u8::MAX);
        Provenance {
            coordinator: self.coordinator,
            answered: small(tally.accepted()),
            fallbacks: small(tally.by_fallbacks()),
            needed: small(tally.needed()),
            slots: small(tally.slots()),
            trace: self.steps(),
        }
    }
}

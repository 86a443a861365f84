//! The state machine interface of the storage node, the manager and the client.

use crate::types::{Instant, Now};

/// A pure state machine: it takes events and returns effects.
///
/// The driver (the shell's reactor or the simulator) calls [`handle`](Machine::handle) for each event and carries
/// out the outputs *in order*. It sends a tick once [`deadline`](Machine::deadline) has passed. A machine reads no
/// clock, opens no socket and keeps no thread, so equal inputs give equal outputs.
pub trait Machine {
    /// The events that the machine handles.
    type Input;
    /// The effects that the machine requests.
    type Output;

    /// Handles one input and appends the resulting effects to `out`.
    fn handle(&mut self, now: Now, input: Self::Input, out: &mut Vec<Self::Output>);

    /// When the machine next needs a tick, if at all.
    fn deadline(&self) -> Option<Instant>;
}

/// The earliest of some deadlines. Every turn of a loop asks for these several times, and flattening an iterator of
/// options takes several times as many instructions.
#[inline]
#[must_use]
pub fn earliest<const N: usize>(deadlines: [Option<Instant>; N]) -> Option<Instant> {
    const NEVER: Instant = Instant(u64::MAX);
    Some(deadlines.iter().fold(NEVER, |first, at| first.min(at.unwrap_or(NEVER)))).filter(|&at| at != NEVER)
}

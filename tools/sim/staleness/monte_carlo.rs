//! Estimates stale reads by drawing random delays for the messages of one write and one read. It shares no code with
//! the cluster that it is compared with.
//!
//! Times are whole microseconds from the start of the write, as in the simulator. `arrives[i]` is when replica i
//! receives the write, and the read `begins` t after the Wth acknowledgement.

use super::{Share, Trial};
use crate::legs::{Leg, Model};
use gtstore_engine::testing::Rng;
use gtstore_node::limits::HEDGE_DELAY_US;

/// Replicas of each key.
const N: usize = 3;
/// Samples used to estimate the reply latency.
const LEARNT_FROM: u64 = 10_000;

/// Which messages are sent.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Pattern {
    /// The paper's "WARS": the coordinator is no replica. A write goes to all N and is acknowledged
    /// by the W fastest; a read goes to all N, and the R fastest answers count.
    Paper,
    /// GTStore's pattern. The write and read coordinators are drawn independently from the N owners. The write
    /// coordinator counts its own copy immediately and sends to the other N - 1. The read coordinator uses its own copy
    /// as of the start of the read and asks R - 1 random others. If one is late, it *hedges* by asking the next too.
    ///
    /// A reply is late after the model's mean plus four mean deviations, clamped to the limits. A node's estimate
    /// converges to that. Not modelled: noise in the estimate, and the hedge budget (one read in ten, more than are
    /// late here).
    Ours,
}

/// A Monte Carlo simulation of one message pattern under one latency model.
#[derive(Clone, Copy, Debug)]
pub struct MonteCarlo {
    pattern: Pattern,
    model: Model,
    hedge_us: u64,
}

impl MonteCarlo {
    /// Estimates the hedge delay by sampling the model.
    pub fn new(pattern: Pattern, model: Model, rng: &mut Rng) -> Self {
        let mut one = || model.draw_us(Leg::Read, rng) + model.draw_us(Leg::Answer, rng);
        let learnt: Vec<u64> = (0..LEARNT_FROM).map(|_| one()).collect();
        let mean_us = learnt.iter().sum::<u64>() / LEARNT_FROM;
        let deviation_us = learnt.iter().map(|us| us.abs_diff(mean_us)).sum::<u64>() / LEARNT_FROM;
        let hedge_us = (mean_us + 4 * deviation_us).clamp(HEDGE_DELAY_US.0, HEDGE_DELAY_US.1);
        Self { pattern, model, hedge_us }
    }

    /// The share of reads that see the write, over `times` draws.
    #[must_use]
    pub fn share(&self, trial: Trial, times: u64, rng: &mut Rng) -> Share {
        let mut share = Share::default();
        (0..times).for_each(|_| share.count(self.sees(trial, rng)));
        share
    }

    fn sees(&self, trial: Trial, rng: &mut Rng) -> bool {
        let (r, w) = (usize::from(trial.r), usize::from(trial.w));
        match self.pattern {
            Pattern::Paper => sees_in_paper(self.model, (r, w), trial.t_us(), rng),
            Pattern::Ours => sees_in_ours(self, (r, w), trial.t_us(), rng),
        }
    }
}

/// An answer to a read: when it comes, and whether it has the write.
type Answered = (u64, bool);

fn sees_in_paper(model: Model, (r, w): (usize, usize), t_us: u64, rng: &mut Rng) -> bool {
    let arrives: [u64; N] = std::array::from_fn(|_| model.draw_us(Leg::Write, rng));
    let acks = arrives.map(|at| at + model.draw_us(Leg::Ack, rng));
    let begins = counted(acks, w) + t_us;
    let answers = arrives.map(|arrives| answer(model, begins, arrives, rng));
    is_among_first(answers, r)
}

fn sees_in_ours(with: &MonteCarlo, (r, w): (usize, usize), t_us: u64, rng: &mut Rng) -> bool {
    let MonteCarlo { model, hedge_us, .. } = *with;
    let (writer, reader) = (rng.index(N), rng.index(N));
    let mut arrives: [u64; N] = std::array::from_fn(|_| model.draw_us(Leg::Write, rng));
    let mut acks = arrives.map(|at| at + model.draw_us(Leg::Ack, rng));
    (arrives[writer], acks[writer]) = (0, 0);
    let begins = counted(acks, w) + t_us;
    let first = 1 + rng.index(N - 1);
    let others = [(reader + first) % N, (reader + N - first) % N];
    // The coordinator asks R - 1 other replicas at once, and the rest after `hedge_us` if it still lacks replies. The
    // model always sends these hedged reads. That changes nothing, because only the first R - 1 replies count.
    let answers: [Answered; N - 1] = std::array::from_fn(|at| {
        let sent = if at + 1 < r { begins } else { begins + hedge_us };
        answer(model, sent, arrives[others[at]], rng)
    });
    arrives[reader] <= begins || is_among_first(answers, r.saturating_sub(1))
}

/// When the coordinator has `w` acknowledgements (at least one).
fn counted(mut acks: [u64; N], w: usize) -> u64 {
    acks.sort_unstable();
    acks[w.clamp(1, N) - 1]
}

/// The reply of a replica that is asked at `sent` and receives the write at `arrives`. Ties go to the message sent
/// first.
fn answer(model: Model, sent: u64, arrives: u64, rng: &mut Rng) -> Answered {
    let asked = sent + model.draw_us(Leg::Read, rng);
    (asked + model.draw_us(Leg::Answer, rng), arrives <= asked)
}

/// Whether one of the first `count` answers has the write.
fn is_among_first<const ASKED: usize>(mut answers: [Answered; ASKED], count: usize) -> bool {
    answers.sort_by_key(|answer| answer.0);
    answers.iter().take(count).any(|answer| answer.1)
}

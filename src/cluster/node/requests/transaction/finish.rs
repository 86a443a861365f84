//! The jobs that remove locks. Any node may run them at any time, and several may at once. So there is no procedure
//! of recovery: what a coordinator leaves is finished by a queue that waits for it, or else by the sweep.

use super::job::{Client, Job, Next, Replies, only};
use super::listing::Listing;
use crate::node::env::Env;
use crate::node::requests::strong::Inquiry;
use crate::register::{Holder, is_reserved};
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::types::Stamp;
use gtstore_protocol::wire::client::{TransactionId, TransactionReply};
use gtstore_protocol::wire::peer::{Address, End, Run, Step, StepReply, Verdict};

/// Unlocks a run's keys, and then closes its record if those were all of a verdict.
#[derive(Debug)]
pub(super) struct Finish {
    steps: Vec<(Address, Step)>,
    closes: Option<TransactionId>,
}

/// Asks a run's record, and unlocks keys if the run has ended.
#[derive(Debug)]
pub(super) struct Inquire {
    run: Run,
    keys: Vec<Address>,
    aborts: bool,
    /// The question of the queue that waits, if one does.
    asker: Option<Inquiry>,
    is_unlocking: bool,
}

/// Looks after a lock or a record that the sweep has found to be old.
#[derive(Debug)]
pub(super) struct Recover(Address);

/// Commits or aborts a prepared transaction for a client.
#[derive(Debug)]
pub(super) struct Resolve {
    pub(super) client: Client,
    pub(super) id: TransactionId,
    pub(super) commits: bool,
}

/// The steps that remove what a run has left in these keys and in the directory.
pub(super) fn unlocks(run: Run, keys: &[Address], end: End) -> Vec<(Address, Step)> {
    let delist =
        run.prepares.then(|| (Address::directory(run.transaction.keyspace()), Step::Delist(run.number)));
    keys.iter().map(|key| (key.clone(), Step::Unlock { run: run.number, end })).chain(delist).collect()
}

impl Finish {
    /// Carries out a verdict, unless it is closed or is prepared and waits.
    pub(super) fn after(verdict: &Verdict) -> Next {
        let Verdict { run, ref keys, .. } = *verdict;
        match verdict.end_of(run.number).filter(|_| !keys.is_empty()) {
            Some(end) => {
                Next::Job(Box::new(Self { steps: unlocks(run, keys, end), closes: Some(run.transaction) }))
            }
            None => Next::Done,
        }
    }

    pub(super) fn unlocking(run: Run, keys: &[Address], end: End) -> Next {
        Next::Job(Box::new(Self { steps: unlocks(run, keys, end), closes: None }))
    }
}

impl Job for Finish {
    fn start(&mut self, env: &mut Env) -> Next {
        if env.is_planted(Mutant::CloseTooEarly) {
            self.steps.extend(self.closes.take().map(|id| (Address::record(id), Step::Close)));
        }
        Next::behind(std::mem::take(&mut self.steps), env)
    }

    fn on(&mut self, replies: Replies, env: &mut Env) -> Next {
        match (replies, self.closes.take()) {
            (Ok(_), Some(id)) => Next::behind(vec![(Address::record(id), Step::Close)], env),
            (Ok(_), None) | (Err(_), _) => Next::Done,
        }
    }
}

impl Inquire {
    pub(super) fn for_queue(inquiry: Inquiry) -> Self {
        let (run, keys, aborts) = (inquiry.run, vec![inquiry.key.clone()], inquiry.aborts);
        Self { run, keys, aborts, asker: Some(inquiry), is_unlocking: false }
    }

    /// Aborts a run unless it has a verdict, and unlocks these keys.
    pub(super) fn to_end(run: Run, keys: Vec<Address>) -> Self {
        Self { run, keys, aborts: true, asker: None, is_unlocking: false }
    }

    fn report(&mut self, holder: Holder) -> Next {
        self.asker.take().map_or(Next::Done, |inquiry| Next::Inquired(inquiry, holder))
    }
}

impl Job for Inquire {
    fn start(&mut self, env: &mut Env) -> Next {
        let Self { run, aborts, .. } = *self;
        Next::behind(vec![(Address::record(run.transaction), Step::Ask { run, aborts })], env)
    }

    fn on(&mut self, replies: Replies, env: &mut Env) -> Next {
        let end = match only(replies) {
            _ if self.is_unlocking => return self.report(Holder::Unknown),
            Ok(StepReply::Undecided { is_aborted: true }) => End::Abort,
            Ok(StepReply::Undecided { is_aborted: false }) => return self.report(Holder::Running),
            Ok(StepReply::Decided(verdict)) => match verdict.end_of(self.run.number) {
                Some(end) => end,
                None if self.aborts && env.is_planted(Mutant::BreakPrepared) => End::Abort,
                None => return self.report(Holder::Prepared),
            },
            Ok(_) | Err(_) => return self.report(Holder::Unknown),
        };
        self.is_unlocking = true;
        Next::behind(unlocks(self.run, &self.keys, end), env)
    }
}

impl Recover {
    /// The job for a pinned register of any kind.
    pub(super) fn job(address: Address) -> Box<dyn Job> {
        match address == Address::directory(address.keyspace) {
            true => Box::new(Listing::for_sweep(address.keyspace)),
            false => Box::new(Self(address)),
        }
    }
}

impl Job for Recover {
    fn start(&mut self, env: &mut Env) -> Next {
        let step = if is_reserved(&self.0.key) { Step::Recall(Stamp(0)) } else { Step::Inspect };
        Next::behind(vec![(self.0.clone(), step)], env)
    }

    fn on(&mut self, replies: Replies, _: &mut Env) -> Next {
        match only(replies) {
            Ok(StepReply::Holder(run)) => Next::Job(Box::new(Inquire::to_end(run, vec![self.0.clone()]))),
            Ok(StepReply::Decided(verdict)) => Finish::after(&verdict),
            Ok(_) | Err(_) => Next::Done,
        }
    }
}

impl Job for Resolve {
    fn start(&mut self, env: &mut Env) -> Next {
        let keyspace = self.id.keyspace();
        if keyspace.is_strong() && env.table().is_some_and(|table| table.keyspaces.contains_key(&keyspace)) {
            return self
                .client
                .awaits_decision(Address::record(self.id), Step::Resolve { commits: self.commits });
        }
        self.client.answer(TransactionReply::NotPrepared.encoded(), env);
        Next::Done
    }

    fn on(&mut self, replies: Replies, env: &mut Env) -> Next {
        let verdict = match only(replies) {
            Ok(StepReply::Decided(verdict)) => Some(verdict),
            Ok(_) => None,
            Err(reason) => {
                self.client.refuse(reason, env);
                return Next::Done;
            }
        };
        let reply = match verdict.as_ref().and_then(|verdict| verdict.prepared.as_ref()?.is_committed) {
            Some(true) => TransactionReply::Committed,
            Some(false) => TransactionReply::Aborted,
            None => TransactionReply::NotPrepared,
        };
        self.client.answer(reply.encoded(), env);
        verdict.map_or(Next::Done, |verdict| Finish::after(&verdict))
    }

    fn owed_bytes(&self) -> Option<usize> {
        Some(self.client.bytes)
    }
}

//! The tasks that remove locks. Any node may run them at any time, and several may at once. So there is no separate
//! recovery: the locks that a coordinator leaves are removed for the requests that wait for them, or else for the
//! sweep.

use super::listing::Listing;
use super::task::{Client, Next, Replies, Task, only};
use crate::env::Env;
use crate::requests::strong::Inquiry;
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::types::Stamp;
use gtstore_protocol::wire::client::{TransactionId, TransactionReply};
use gtstore_protocol::wire::peer::{Address, End, Run, Step, StepReply, Verdict};
use gtstore_values::register::{Holder, is_reserved};

/// Unlocks the keys of one attempt at a transaction. If they are all the keys that its decision names, it then closes
/// the transaction's record.
#[derive(Debug)]
pub(super) struct Finish {
    steps: Vec<(Address, Step)>,
    closes: Option<TransactionId>,
}

/// Asks a transaction's record whether an attempt has committed or aborted, and unlocks keys if so.
#[derive(Debug)]
pub(super) struct Inquire {
    run: Run,
    keys: Vec<Address>,
    aborts: bool,
    /// The inquiry to answer, if requests at this node wait for the transaction's lock.
    requester: Option<Inquiry>,
    is_unlocking: bool,
}

/// Resolves a lock or a record that the sweep has found to be old.
#[derive(Debug)]
pub(super) struct Recover(Address);

/// Commits or aborts a prepared transaction for a client.
#[derive(Debug)]
pub(super) struct Resolve {
    pub(super) client: Client,
    pub(super) id: TransactionId,
    pub(super) commits: bool,
}

/// The steps that remove an attempt's locks from these keys, and its entry from the list of prepared transactions.
pub(super) fn unlocks(run: Run, keys: &[Address], end: End) -> Vec<(Address, Step)> {
    let delist =
        run.prepares.then(|| (Address::directory(run.transaction.keyspace()), Step::Delist(run.number)));
    keys.iter().map(|key| (key.clone(), Step::Unlock { run: run.number, end })).chain(delist).collect()
}

impl Finish {
    /// Carries out a commit or an abort, unless the transaction's record is closed, or it is prepared and awaits its
    /// decision.
    pub(super) fn after(verdict: &Verdict) -> Next {
        let Verdict { run, ref keys, .. } = *verdict;
        match verdict.end_of(run.number).filter(|_| !keys.is_empty()) {
            Some(end) => {
                Next::Task(Box::new(Self { steps: unlocks(run, keys, end), closes: Some(run.transaction) }))
            }
            None => Next::Done,
        }
    }

    pub(super) fn unlocking(run: Run, keys: &[Address], end: End) -> Next {
        Next::Task(Box::new(Self { steps: unlocks(run, keys, end), closes: None }))
    }
}

impl Task for Finish {
    fn start(&mut self, env: &mut Env) -> Next {
        if env.is_planted(Mutant::CloseTooEarly) {
            self.steps.extend(self.closes.take().map(|id| (Address::record(id), Step::Close)));
        }
        Next::in_background(std::mem::take(&mut self.steps), env)
    }

    fn on(&mut self, replies: Replies, env: &mut Env) -> Next {
        match (replies, self.closes.take()) {
            (Ok(_), Some(id)) => Next::in_background(vec![(Address::record(id), Step::Close)], env),
            (Ok(_), None) | (Err(_), _) => Next::Done,
        }
    }
}

impl Inquire {
    pub(super) fn for_waiters(inquiry: Inquiry) -> Self {
        let (run, keys, aborts) = (inquiry.run, vec![inquiry.key.clone()], inquiry.aborts);
        Self { run, keys, aborts, requester: Some(inquiry), is_unlocking: false }
    }

    /// Aborts an attempt at a transaction unless it is decided already, and unlocks these keys.
    pub(super) fn to_end(run: Run, keys: Vec<Address>) -> Self {
        Self { run, keys, aborts: true, requester: None, is_unlocking: false }
    }

    fn report(&mut self, holder: Holder) -> Next {
        self.requester.take().map_or(Next::Done, |inquiry| Next::Inquired(inquiry, holder))
    }
}

impl Task for Inquire {
    fn start(&mut self, env: &mut Env) -> Next {
        let Self { run, aborts, .. } = *self;
        Next::in_background(vec![(Address::record(run.transaction), Step::Ask { run, aborts })], env)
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
        Next::in_background(unlocks(self.run, &self.keys, end), env)
    }
}

impl Recover {
    /// The task that cleans up an old lock, a transaction's record, or a list of prepared transactions.
    pub(super) fn task(address: Address) -> Box<dyn Task> {
        match address == Address::directory(address.keyspace) {
            true => Box::new(Listing::for_sweep(address.keyspace)),
            false => Box::new(Self(address)),
        }
    }
}

impl Task for Recover {
    fn start(&mut self, env: &mut Env) -> Next {
        let step = if is_reserved(&self.0.key) { Step::Recall(Stamp(0)) } else { Step::Inspect };
        Next::in_background(vec![(self.0.clone(), step)], env)
    }

    fn on(&mut self, replies: Replies, _: &mut Env) -> Next {
        match only(replies) {
            Ok(StepReply::Holder(run)) => Next::Task(Box::new(Inquire::to_end(run, vec![self.0.clone()]))),
            Ok(StepReply::Decided(verdict)) => Finish::after(&verdict),
            Ok(_) | Err(_) => Next::Done,
        }
    }
}

impl Task for Resolve {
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

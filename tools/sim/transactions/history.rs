//! The history of a run's transactions: each call's request and outcome.
//!
//! A call's position in the history is its *number*. It is the element that the call appends to lists.

use gtstore_protocol::wire::client::{OpResult, TransactionId};

/// One call.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Entry {
    pub(super) start_us: u64,
    pub(super) end_us: u64,
    pub(super) asked: Asked,
    pub(super) told: Told,
}

/// What a client wants.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum Asked {
    Work(Work, Mode),
    Decide(TransactionId, Decision),
    List,
}

/// Whether a call's operations are sent on their own, as a transaction, or as a prepared transaction.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Mode {
    /// As a get or an append, outside of a transaction. The work has one step.
    Plain,
    Run,
    Prepare,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Decision {
    Commit,
    Abort,
}

/// What a transaction does.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum Work {
    /// Reads and appends to lists. It appends to each list at most once.
    Lists(Vec<Step>, Branch),
    /// Funds the accounts, unless that was done.
    Open,
    /// Reads these accounts.
    Balances(Vec<usize>),
    /// Adds 0 to these accounts.
    Touch(Vec<usize>),
    /// Moves an amount if the guard holds, and reads both accounts if not.
    Transfer { source: usize, target: usize, amount: i64, guard: Guard },
}

/// An operation on a list.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Step {
    Get(usize),
    Append(usize),
}

/// Which branch of a transaction on lists holds its steps.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Branch {
    /// In `then`, without a comparison.
    Then,
    /// In `else`, behind a comparison that never holds.
    Else,
    /// In `then`, before an operation that can never be applied.
    Rejected,
}

/// The comparisons of a transfer.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Guard {
    /// The source has more than the amount.
    More,
    /// The source has exactly the amount, and is deleted.
    All,
    /// Source and target still have the versions that were read. Both are overwritten, or deleted at zero.
    Unchanged([Balance; 2]),
}

/// An account as it was read.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(crate) struct Balance {
    pub(super) amount: i64,
    pub(super) version: u64,
}

/// A key of the workload.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Name {
    List(usize),
    Account(usize),
}

/// The outcome of a call.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum Told {
    /// The work is applied, or prepared under an id.
    Ran { prepared: Option<TransactionId>, succeeded: bool, ops: Vec<OpResult> },
    /// The transaction's final decision, which may differ from the one asked for; `None` if it is not prepared.
    Decided(Option<Decision>),
    /// The prepared transactions, each with the number of the call that prepared it.
    Listed(Vec<(TransactionId, usize)>),
    /// A prepared transaction holds a key, so the call had no effect.
    Blocked(Option<TransactionId>),
    /// An operation could not be applied, so the call had no effect.
    Rejected,
    /// The call had no effect.
    Failed,
    /// The call may take effect once, at any time after its start.
    Unknown,
}

/// Whether and when the writes of a call take effect.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Fate {
    Applied { from_us: u64, until_us: u64 },
    Maybe { from_us: u64 },
    Never,
}

impl Entry {
    /// Whether and when this call's writes take effect, for a call that needs no separate commit.
    pub(super) fn fate(&self) -> Fate {
        match self.told {
            Told::Ran { .. } => Fate::Applied { from_us: self.start_us, until_us: self.end_us },
            Told::Unknown => Fate::Maybe { from_us: self.start_us },
            Told::Decided(_) | Told::Listed(_) | Told::Blocked(_) | Told::Rejected | Told::Failed => {
                Fate::Never
            }
        }
    }
}

impl Work {
    pub(super) fn names(&self) -> Vec<Name> {
        match self {
            Work::Lists(steps, _) => steps.iter().map(|step| Name::List(step.list())).collect(),
            Work::Open => Vec::new(),
            Work::Balances(accounts) | Work::Touch(accounts) => {
                accounts.iter().copied().map(Name::Account).collect()
            }
            Work::Transfer { source, target, .. } => vec![Name::Account(*source), Name::Account(*target)],
        }
    }

    /// Whether the branch that was chosen changes a key.
    pub(super) fn writes(&self, succeeded: bool) -> bool {
        match self {
            Work::Lists(steps, _) => steps.iter().any(|step| matches!(step, Step::Append(_))),
            Work::Balances(_) => false,
            Work::Open | Work::Touch(_) | Work::Transfer { .. } => succeeded,
        }
    }
}

impl Step {
    pub(super) fn list(self) -> usize {
        let (Step::Get(list) | Step::Append(list)) = self;
        list
    }
}

impl Decision {
    pub(super) fn opposite(self) -> Self {
        match self {
            Decision::Commit => Decision::Abort,
            Decision::Abort => Decision::Commit,
        }
    }
}

/// The history as it stood at a time. Calls that were in flight then have an unknown outcome.
pub(super) fn before(history: &[Entry], at_us: u64) -> Vec<Entry> {
    let as_then = |entry: &Entry| match entry.end_us < at_us {
        true => entry.clone(),
        false => Entry { end_us: u64::MAX, told: Told::Unknown, ..entry.clone() },
    };
    history.iter().take_while(|entry| entry.start_us < at_us).map(as_then).collect()
}

/// A call, for the text of a violation.
pub(super) fn show(history: &[Entry], number: usize) -> String {
    let Entry { start_us, end_us, asked, .. } = &history[number];
    let end = if *end_us == u64::MAX { String::new() } else { end_us.to_string() };
    format!("call {number} ({asked:?}, {start_us}..{end} us)")
}

//! Turns what a client wants into a call of the library, and the call's outcome into an entry of the history.

use super::bank::OPENING_BALANCE;
use super::history::{Asked, Branch, Decision, Guard, Mode, Name, Step, Told, Work};
use super::lists::element;
use crate::strong::KEYSPACE;
use gtstore_protocol::client::{Answer, Call, Error, ErrorKind, Item, Outcome};
use gtstore_protocol::wire::client::{
    Action, Command, Comparison, Condition, InDoubt, Op, OpResult, Reason, Relation, Results, Status, Test,
    Transaction, TransactionCall, TransactionId, TransactionReply,
};

/// The keyspaces of transactions. They share the first with the clients of single keys.
pub(crate) const KEYSPACES: [&str; 2] = [KEYSPACE, "second"];
/// A prepared transaction also holds a key made of this prefix and its call's number. So a listing shows which call
/// prepared it, even if that call was never answered.
const TAG: &str = "call";
/// The key that is set when the accounts are funded, so that they are funded only once.
const OPENED: &str = "opened";

/// The keys of a run.
#[derive(Clone, Copy, Debug)]
pub(super) struct Layout {
    pub(super) keyspaces: usize,
    pub(super) lists: usize,
    pub(super) accounts: usize,
}

impl Layout {
    /// Builds the library's call for a request. `number` is the call's index in the history.
    pub(super) fn call(self, asked: &Asked, number: usize) -> Result<Call, Error> {
        let call = match asked {
            Asked::Work(Work::Lists(steps, _), Mode::Plain) => return Ok(self.plain(steps[0], number)),
            Asked::Work(work, Mode::Run | Mode::Plain) => {
                TransactionCall::Run(self.transaction(work, number))
            }
            Asked::Work(work, Mode::Prepare) => {
                let keyspace = KEYSPACES[number % self.keyspaces];
                let tag = Comparison::absent(format!("{TAG}{number}")).in_keyspace(keyspace);
                TransactionCall::Prepare(self.transaction(work, number).when(tag))
            }
            Asked::Decide(id, Decision::Commit) => TransactionCall::Commit(*id),
            Asked::Decide(id, Decision::Abort) => TransactionCall::Abort(*id),
            Asked::List => TransactionCall::List,
        };
        call.call(KEYSPACE)
    }

    /// A key's keyspace and bytes. The same bytes are used in both keyspaces.
    fn key(self, name: Name) -> (&'static str, String) {
        let (kind, at) = match name {
            Name::List(at) => ("list", at),
            Name::Account(at) => ("account", at),
        };
        (KEYSPACES[at % self.keyspaces], format!("{kind}{}", at / self.keyspaces))
    }

    fn op(self, name: Name, action: Option<Action>) -> Op {
        let (keyspace, key) = self.key(name);
        Op::from_parts(keyspace.to_owned(), key.into(), action, None)
    }

    fn comparison(self, name: Name, test: Test) -> Comparison {
        let (keyspace, key) = self.key(name);
        Comparison::new(key, test).in_keyspace(keyspace)
    }

    fn plain(self, step: Step, number: usize) -> Call {
        let (keyspace, key) = self.key(Name::List(step.list()));
        let item = Item::new(keyspace, key);
        match step {
            Step::Get(_) => Call::Get { item },
            Step::Append(_) => Command::new(Condition::Always, Action::Append(element(number))).call(item),
        }
    }

    fn transaction(self, work: &Work, number: usize) -> Transaction {
        let on_each = |names: Vec<Name>, action: Option<Action>| {
            let ops = names.into_iter().map(|name| self.op(name, action.clone()));
            ops.fold(Transaction::new(), Transaction::then)
        };
        match work {
            Work::Lists(steps, branch) => self.on_lists(steps, *branch, number),
            Work::Open => {
                on_each((0..self.accounts).map(Name::Account).collect(), Some(store(OPENING_BALANCE)))
                    .when(Comparison::absent(OPENED))
                    .then(Op::put(OPENED, "yes"))
            }
            Work::Balances(_) => on_each(work.names(), None),
            Work::Touch(_) => on_each(work.names(), Some(Action::Add(0))),
            Work::Transfer { source, target, amount, guard } => {
                self.transfer([*source, *target].map(Name::Account), *amount, *guard)
            }
        }
    }

    fn on_lists(self, steps: &[Step], branch: Branch, number: usize) -> Transaction {
        let append = |name| self.op(name, Some(Action::Append(element(number))));
        let op = |step: &Step| match *step {
            Step::Get(list) => self.op(Name::List(list), None),
            Step::Append(list) => append(Name::List(list)),
        };
        let (ops, first) = (steps.iter().map(op), Name::List(steps[0].list()));
        match branch {
            Branch::Then => ops.fold(Transaction::new(), Transaction::then),
            // This comparison never holds: a list is not a number, and a missing list counts as 0.
            Branch::Else => ops
                .fold(Transaction::new(), Transaction::or_else)
                .when(self.comparison(first, Test::Number { relation: Relation::Equal, number: 1 }))
                .then(self.op(first, Some(Action::Delete))),
            Branch::Rejected => ops
                .fold(Transaction::new(), Transaction::then)
                .then(append(first))
                .then(self.op(first, Some(Action::Add(1)))),
        }
    }

    fn transfer(self, [source, target]: [Name; 2], amount: i64, guard: Guard) -> Transaction {
        let has = |relation| vec![self.comparison(source, Test::Number { relation, number: amount })];
        let is_at =
            |name, version| self.comparison(name, Test::Version { relation: Relation::Equal, version });
        let (compare, debit, credit) = match guard {
            Guard::More => (has(Relation::Greater), Action::Add(-amount), Action::Add(amount)),
            Guard::All => (has(Relation::Equal), Action::Delete, Action::Add(amount)),
            Guard::Unchanged([of_source, of_target]) => (
                vec![is_at(source, of_source.version), is_at(target, of_target.version)],
                store(of_source.amount - amount),
                store(of_target.amount + amount),
            ),
        };
        let transaction = compare.into_iter().fold(Transaction::new(), Transaction::when);
        let transaction = transaction.then(self.op(source, Some(debit))).then(self.op(target, Some(credit)));
        transaction.or_else(self.op(source, None)).or_else(self.op(target, None))
    }
}

/// The action that sets an account's balance. A balance of 0 deletes the account.
fn store(amount: i64) -> Action {
    if amount == 0 { Action::Delete } else { Action::Put(amount.to_string().into()) }
}

/// Converts an outcome for the history. Returns `None` if the call can never have such an outcome.
pub(super) fn told(asked: &Asked, outcome: &Outcome) -> Option<Told> {
    let is_plain_write = matches!(asked, Asked::Work(work, Mode::Plain) if work.writes(true));
    match (outcome, asked) {
        (Ok(answer), Asked::Work(_, Mode::Plain)) => {
            let op = if is_plain_write { appended(answer) } else { found(answer) };
            Some(Told::Ran { prepared: None, succeeded: true, ops: vec![op?] })
        }
        (Ok(answer), _) => replied(asked, answer.transaction().ok()?),
        (Err(error), _) if error.kind == ErrorKind::Unknown => Some(Told::Unknown),
        (Err(error), _) if error.kind == ErrorKind::Conflict => (is_plain_write
            && error.reason == Some(Reason::HELD))
        .then(|| Told::Blocked(TransactionId::in_trace(&error.trace))),
        (Err(_), _) => Some(Told::Failed),
    }
}

fn appended(answer: &Answer) -> Option<OpResult> {
    let effect = answer.effect().filter(|effect| effect.status == Status::Applied)?;
    Some(OpResult::new(true, effect.version, effect.number, None))
}

fn found(answer: &Answer) -> Option<OpResult> {
    let (value, context) = match answer {
        Answer::Found { values, context, .. } if values.len() == 1 => {
            (Some(values[0].value.clone()), context)
        }
        Answer::Missing { context, .. } => (None, context),
        _ => return None,
    };
    Some(OpResult::new(value.is_some(), context.version()?, 0, value))
}

fn replied(asked: &Asked, reply: TransactionReply) -> Option<Told> {
    match (asked, reply) {
        (Asked::Work(Work::Lists(_, Branch::Rejected), _), TransactionReply::Rejected { status, .. }) => {
            (status == Status::NotANumber).then_some(Told::Rejected)
        }
        (Asked::Work(work, Mode::Run), TransactionReply::Applied(results)) => ran(work, None, results),
        (Asked::Work(work, Mode::Prepare), TransactionReply::Prepared(results)) => {
            ran(work, Some(results.id), results)
        }
        (Asked::Work(..), TransactionReply::Blocked(id)) => Some(Told::Blocked(Some(id))),
        (Asked::Decide(..), TransactionReply::Committed) => Some(Told::Decided(Some(Decision::Commit))),
        (Asked::Decide(..), TransactionReply::Aborted) => Some(Told::Decided(Some(Decision::Abort))),
        (Asked::Decide(..), TransactionReply::NotPrepared) => Some(Told::Decided(None)),
        (Asked::List, TransactionReply::Listed(listed)) => {
            listed.iter().map(|one| Some((one.id, number_of(one)?))).collect::<Option<_>>().map(Told::Listed)
        }
        _ => None,
    }
}

fn ran(work: &Work, prepared: Option<TransactionId>, results: Results) -> Option<Told> {
    let Results { succeeded, ops, .. } = results;
    let is_right_branch = match work {
        Work::Lists(_, Branch::Then) | Work::Balances(_) | Work::Touch(_) => succeeded,
        Work::Lists(_, Branch::Else) => !succeeded,
        Work::Lists(_, Branch::Rejected) => false,
        Work::Open | Work::Transfer { .. } => true,
    };
    let is_whole = *work == Work::Open || ops.len() == work.names().len();
    (is_right_branch && is_whole).then_some(Told::Ran { prepared, succeeded, ops })
}

fn number_of(listed: &InDoubt) -> Option<usize> {
    listed.keys.iter().find_map(|(_, key)| str::from_utf8(key).ok()?.strip_prefix(TAG)?.parse().ok())
}

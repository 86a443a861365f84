//! Checks prepared transactions: each is listed and holds its keys until it is decided, and has one decision.
//!
//! ```text
//! prepare answered, or listed      first decision asked      first decision answered
//! ------------|-----------------------------|--------------------------|------------
//!               listed, and holds its keys    commit takes effect here   neither
//! ```

use super::history::{Asked, Decision, Entry, Fate, Mode, Told, Work, show};
use gtstore_protocol::wire::client::TransactionId;
use std::collections::BTreeMap;

/// A transaction whose id a client has learned. Times are `u64::MAX` for what has not happened.
struct Prepared<'a> {
    call: usize,
    work: &'a Work,
    /// When a client first knew the transaction to be prepared.
    known_us: u64,
    /// The start of the first commit, and of the first abort, that did not fail.
    commit_us: u64,
    abort_us: u64,
    /// When a commit or abort of the transaction was first answered.
    decided_us: u64,
    /// The decision that an answer has named.
    decision: Option<Decision>,
}

type ById<'a> = BTreeMap<TransactionId, Prepared<'a>>;

/// Checks the prepared transactions of a history. Returns for every call whether and when its writes take effect.
pub(super) fn check(history: &[Entry]) -> Result<Vec<Fate>, String> {
    let mut all = identify(history)?;
    follow_decisions(history, &mut all)?;
    for (call, entry) in history.iter().enumerate() {
        for (id, prepared) in &all {
            if let Some(what) = prepared.conflict(*id, call, entry) {
                return Err(format!(
                    "{} {what} {id} of {}",
                    show(history, call),
                    show(history, prepared.call)
                ));
            }
        }
    }
    let undecided = |entry: &Entry| match entry.asked {
        Asked::Work(_, Mode::Prepare) => Fate::Never,
        Asked::Work(_, Mode::Plain | Mode::Run) | Asked::Decide(..) | Asked::List => entry.fate(),
    };
    let mut fates: Vec<Fate> = history.iter().map(undecided).collect();
    all.values().for_each(|prepared| fates[prepared.call] = prepared.fate());
    Ok(fates)
}

/// Finds for each transaction id the call that prepared the transaction.
fn identify(history: &[Entry]) -> Result<ById<'_>, String> {
    let (mut all, mut ids) = (ById::new(), BTreeMap::new());
    for (witness, entry) in history.iter().enumerate() {
        let named = match &entry.told {
            Told::Ran { prepared: Some(id), .. } => &[(*id, witness)][..],
            Told::Listed(listed) => listed,
            _ => continue,
        };
        for &(id, call) in named {
            let wrong = |what| format!("{} names {id} of call {call}, {what}", show(history, witness));
            let Some(Entry {
                asked: Asked::Work(work, Mode::Prepare),
                told: Told::Ran { .. } | Told::Unknown,
                ..
            }) = history.get(call)
            else {
                return Err(wrong("which prepared nothing"));
            };
            let prepared = all.entry(id).or_insert_with(|| Prepared::new(call, work));
            prepared.known_us = prepared.known_us.min(entry.end_us);
            if prepared.call != call || *ids.entry(call).or_insert(id) != id {
                return Err(wrong("but each call has one id of its own"));
            }
        }
    }
    Ok(all)
}

fn follow_decisions(history: &[Entry], all: &mut ById<'_>) -> Result<(), String> {
    for entry in history.iter().filter(|entry| entry.told != Told::Failed) {
        let Asked::Decide(id, decision) = entry.asked else { continue };
        let Some(prepared) = all.get_mut(&id) else { continue };
        let asked_us = match decision {
            Decision::Commit => &mut prepared.commit_us,
            Decision::Abort => &mut prepared.abort_us,
        };
        *asked_us = entry.start_us.min(*asked_us);
    }
    for (call, entry) in history.iter().enumerate() {
        let (Asked::Decide(id, _), Told::Decided(told)) = (&entry.asked, &entry.told) else { continue };
        let Some(prepared) = all.get_mut(id) else { continue };
        prepared.decided_us = prepared.decided_us.min(entry.end_us);
        let Some(told) = *told else { continue };
        if *prepared.decision.get_or_insert(told) != told {
            return Err(format!("{} was told {told:?}, and another call the opposite", show(history, call)));
        }
    }
    // The final commit or abort must have been requested before any client learned that the transaction was decided.
    match all.iter().find(|(_, one)| one.decision.is_some_and(|decision| !one.may_stand(decision))) {
        Some((id, one)) => Err(format!(
            "{id} of {} ended in {:?}, which no call had asked for by then",
            show(history, one.call),
            one.decision
        )),
        None => Ok(()),
    }
}

impl<'a> Prepared<'a> {
    fn new(call: usize, work: &'a Work) -> Self {
        let never = u64::MAX;
        Self {
            call,
            work,
            known_us: never,
            commit_us: never,
            abort_us: never,
            decided_us: never,
            decision: None,
        }
    }

    fn may_stand(&self, decision: Decision) -> bool {
        let asked_us = match decision {
            Decision::Commit => self.commit_us,
            Decision::Abort => self.abort_us,
        };
        asked_us < u64::MAX && asked_us <= self.decided_us
    }

    /// Whether and when the transaction's writes take effect. A "not prepared" reply to a commit or abort proves
    /// nothing, because that call's own first attempt may have made a decision that the cluster has since forgotten.
    fn fate(&self) -> Fate {
        let is_open = |decision| self.decision.map_or(self.may_stand(decision), |named| named == decision);
        if !is_open(Decision::Commit) {
            Fate::Never
        } else if is_open(Decision::Abort) || self.decided_us == u64::MAX {
            Fate::Maybe { from_us: self.commit_us }
        } else {
            Fate::Applied { from_us: self.commit_us, until_us: self.decided_us }
        }
    }

    /// What is wrong with a call's answer, given this transaction.
    fn conflict(&self, id: TransactionId, call: usize, entry: &Entry) -> Option<&'static str> {
        let is_waiting = self.known_us < entry.start_us && entry.end_us < self.commit_us.min(self.abort_us);
        let is_decided = self.decided_us < entry.start_us;
        let meets = |work: &Work| work.names().iter().any(|name| self.work.names().contains(name));
        match (&entry.asked, &entry.told) {
            (_, Told::Listed(listed)) if listed.contains(&(id, self.call)) => {
                is_decided.then_some("lists the decided")
            }
            (_, Told::Listed(_)) => is_waiting.then_some("does not list"),
            (Asked::Work(work, _), Told::Blocked(by)) if *by == Some(id) => {
                (is_decided || call == self.call || !meets(work)).then_some("was blocked without cause by")
            }
            (Asked::Work(work, mode), Told::Ran { succeeded, .. }) if is_waiting => {
                let locks = *mode == Mode::Prepare || work.writes(*succeeded);
                (locks && meets(work)).then_some("took a key from")
            }
            _ => None,
        }
    }
}

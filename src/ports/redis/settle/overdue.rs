//! Finds the loans that their client's node neither settles nor renews, and has their elements returned.
//!
//! ```text
//! a loan in this node's copy --unchanged for two looks--> inspected at each look --unchanged six times--> recalled
//! ```
//! Every owner does this. Its copy may be stale, so that only raises a suspicion, and the leader's answers decide. Time
//! is counted in those answers: while the leader does not answer, the client's node cannot settle its loans either.

use super::{Basis, Place, Settlement};
use crate::limits::{
    LOAN_ACCOMPANIES_INSPECTIONS, LOAN_LOOK_MS, LOAN_OVERDUE_INSPECTIONS, LOAN_UNCHANGED_LOOKS,
    LOANS_LOOKED_MAX,
};
use bytes::Bytes;
use gtstore_node::{LoanName, Node};
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::types::{Ballot, Instant};
use gtstore_values::loans::{Seen, Verdict, lease_of, parse_key};
use gtstore_values::pages::PageName;
use gtstore_values::reply::Reply;
use std::collections::{BTreeMap, BTreeSet, VecDeque};

#[derive(Debug, Default)]
pub(super) struct Overdue {
    /// When the next look is due; `None` while this node's copies have no loans.
    look_at: Option<Instant>,
    /// The loan behind which the next look goes on, if the last one has not seen all.
    cursor: Option<LoanName>,
    /// The loans that each of the last looks has seen, with the ballots of their last changes.
    watched: VecDeque<Vec<(LoanName, Ballot)>>,
    suspects: BTreeMap<Place, Suspect>,
    /// A planted bug, which takes any answer for the same loan.
    ignores_changes: bool,
}

#[derive(Debug, Default)]
struct Suspect {
    seen: Option<Seen>,
    /// How many inspections have had that answer.
    inspections: u32,
    /// Whether an inspection or the recall is in flight.
    is_asked: bool,
}

impl Overdue {
    /// Whether it is time for a look. The first loan starts the looks.
    #[inline]
    pub(super) fn is_due(&mut self, now: Instant, node: &Node) -> bool {
        self.look_at.map_or_else(|| node.loans(None).next().is_some(), |at| at <= now)
    }

    /// Looks at the loans, and returns the inspections and the recalls that are due.
    pub(super) fn look(&mut self, now: Instant, node: &Node) -> Vec<Settlement> {
        self.ignores_changes = node.is_planted(Mutant::ReturnLiveLoan);
        self.suspect_unchanged(node);
        self.watch_next(node);
        let has_work = !self.suspects.is_empty() || node.loans(None).next().is_some();
        self.look_at = has_work.then(|| now.after_ms(LOAN_LOOK_MS));
        if !has_work {
            self.watched.clear();
        }
        let overdue = self.suspects.iter().filter(|(_, it)| it.inspections >= LOAN_OVERDUE_INSPECTIONS);
        let keys: BTreeSet<_> = overdue.map(|(place, _)| (place.keyspace, place.key.clone())).collect();
        let unasked = self.suspects.iter_mut().filter(|(_, suspect)| !suspect.is_asked);
        let ask = |(place, suspect): (&Place, &mut Suspect)| {
            let is_due = suspect.inspections >= LOAN_ACCOMPANIES_INSPECTIONS
                && keys.contains(&(place.keyspace, place.key.clone()));
            suspect.is_asked = true;
            let verdict = suspect.seen.filter(|_| is_due).map_or(Verdict::Inspect, Verdict::Recall);
            Settlement::new(place.clone(), verdict, Basis::Owner, now)
        };
        unasked.map(ask).collect()
    }

    /// Takes the reply to an inspection or a recall.
    pub(super) fn on_reply(&mut self, place: &Place, verdict: Verdict, reply: &Reply) {
        let Some(suspect) = self.suspects.get_mut(place) else { return };
        suspect.is_asked = false;
        match (verdict, Seen::of(reply)) {
            (Verdict::Inspect, Some(seen))
                if suspect.seen.is_none_or(|it| seen.is_unchanged_since(it)) || self.ignores_changes =>
            {
                (suspect.seen, suspect.inspections) = (Some(seen), suspect.inspections + 1);
            }
            // The client's node may have failed to reach the leader too, and gets its time to try again.
            _ if matches!(reply, Reply::Error(_)) => suspect.inspections = suspect.inspections.min(1),
            _ => drop(self.suspects.remove(place)),
        }
    }

    pub(super) fn deadline(&self) -> Option<Instant> {
        self.look_at
    }

    fn suspect_unchanged(&mut self, node: &Node) {
        let is_full = self.watched.len() >= LOAN_UNCHANGED_LOOKS;
        for (name, ballot) in self.watched.pop_front_if(|_| is_full).into_iter().flatten() {
            if self.suspects.len() < LOANS_LOOKED_MAX
                && (last_change(&name, node).is_some_and(|it| it <= ballot) || self.ignores_changes)
                && let Some((key, slot)) = parse_key(&name.1)
            {
                self.suspects
                    .entry(Place { keyspace: name.0, key: Bytes::copy_from_slice(key), slot })
                    .or_default();
            }
        }
    }

    fn watch_next(&mut self, node: &Node) {
        let names: Vec<&LoanName> = node.loans(self.cursor.as_ref()).take(LOANS_LOOKED_MAX).collect();
        self.cursor = names.get(LOANS_LOOKED_MAX - 1).map(|&name| name.clone());
        let stored = names.into_iter().filter_map(|name| Some((name.clone(), last_change(name, node)?)));
        self.watched.push_back(stored.collect());
    }
}

/// The ballot of the last change of a loan or of its lease, in this node's copy.
fn last_change(name: &LoanName, node: &Node) -> Option<Ballot> {
    let ((key, slot), own) = (parse_key(&name.1)?, node.loan_ballot(name)?);
    let lease = (name.0, PageName::of_loans(key).key(lease_of(slot))[..].into());
    node.loan_ballot(&lease).max(Some(own))
}

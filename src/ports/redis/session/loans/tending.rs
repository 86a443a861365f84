//! Reaches the verdicts on a session's loans that are due after the session has run, and plans its next run.

use super::super::state::{Context, Stage};
use super::{Hold, releases};
use crate::limits::{LOAN_EXPOSED_HELD_MS, LOAN_EXPOSED_MS, LOAN_HELD_MS, LOAN_RENEWED_MS};
use crate::redis::settle::{Basis, Place, Settlement};
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::ring::Level;
use gtstore_protocol::types::Instant;
use gtstore_values::loans::{Verdict, lease_of};
use std::collections::BTreeMap;

/// Returns when the session must run again for its loans.
#[inline]
pub(in super::super) fn tend(cx: &mut Context<'_>) -> Option<Instant> {
    if cx.session.loans.is_empty() {
        return None;
    }
    let (lender, loans, now) = (&mut cx.shared.lender, &mut cx.session.loans, cx.now.mono);
    if cx.session.pipeline.is_empty() {
        // These pops were dropped before they ran, and these replies before they were written.
        loans.finals.extend(loans.asked.drain(..).filter_map(|asked| asked.earlier));
        loans.unwritten.drain(..).for_each(|loan| lender.give_up(loan, now));
    }
    let mut finals = std::mem::take(&mut loans.finals);
    loans.free_slots.extend(finals.iter().map(|loan| loan.place.slot));
    while let Some(keyspace) = finals.first().map(|loan| loan.place.keyspace) {
        releases::start(cx, finals.extract_if(.., |loan| loan.place.keyspace == keyspace));
    }
    cx.session.loans.finals = finals;
    let is_closing = cx.session.has_hung_up || cx.session.stage != Stage::Open;
    let due = [end_holds(cx, is_closing), plan_check(cx, is_closing), renew(cx)].into_iter().flatten().min();
    let (lender, loans) = (&mut cx.shared.lender, &mut cx.session.loans);
    let has_loans = loans.undelivered() > 0 || !loans.held.is_empty();
    lender.borrowers = lender.borrowers + usize::from(has_loans) - usize::from(loans.is_counted);
    loans.is_counted = has_loans;
    due
}

/// Settles the held loans whose time is over, and returns when the next one is due. A worker whose next step fails
/// drops its job, and closes all its connections. So a loan is returned if its connection ends around a failure.
fn end_holds(cx: &mut Context<'_>, is_closing: bool) -> Option<Instant> {
    let (lender, session, now) = (&mut cx.shared.lender, &mut *cx.session, cx.now.mono);
    let (loans, has_lapsed) =
        (&mut session.loans, session.is_let_go && !lender.planted.is(Mutant::ReleaseAfterLapse));
    loop {
        let first = loans.held.front()?;
        let due = first.since.after_ms(if loans.exposed > 0 { LOAN_EXPOSED_HELD_MS } else { LOAN_HELD_MS });
        if now < due && !is_closing && !has_lapsed {
            return Some(due);
        }
        if loans.exposed == 0
            && first.hold != Hold::No
            && !lender.planted.is(Mutant::ReleaseExposed)
            && let Some(at) = cx.host.last_failure_of_peer(now).filter(|&at| session.opened <= at)
            && let count @ 1.. =
                loans.held.iter().take_while(|it| it.since <= at.after_ms(LOAN_EXPOSED_MS)).count()
        {
            loans.exposed = count;
            continue;
        }
        let loan = loans.held.pop_front()?;
        match has_lapsed || (loans.exposed > 0 && now < due) {
            true => lender.give_up(loan, now),
            false => lender.release(loan, Basis::Silence, now),
        }
        loans.exposed = loans.exposed.saturating_sub(1);
    }
}

/// Has the replies on their way checked at the end of this turn if that is due, or else returns when it will be.
fn plan_check(cx: &mut Context<'_>, is_closing: bool) -> Option<Instant> {
    let (unchecked, conn) = (&mut cx.shared.lender.unchecked, cx.session.conn);
    let due = cx.session.loans.deliveries.check_at(is_closing)?;
    if cx.now.mono < due {
        return Some(due);
    }
    unchecked.extend((unchecked.last() != Some(&conn)).then_some(conn));
    None
}

/// Renews the loans if one of them is old enough, and returns when that is due next. That takes one small write for
/// each key. Below level 13 it rewrites each loan.
fn renew(cx: &mut Context<'_>) -> Option<Instant> {
    let (lender, loans, now) = (&mut cx.shared.lender, &mut cx.session.loans, cx.now.mono);
    let mut popped = loans.held.iter().chain(loans.deliveries.loans()).chain(&loans.unwritten).peekable();
    let oldest = popped.peek().map(|loan| loan.since).or(loans.asked.front().map(|asked| asked.since))?;
    let due = oldest.max(loans.renewed_at).after_ms(LOAN_RENEWED_MS);
    let Some(table) = cx.host.table().filter(|_| due <= now && !lender.planted.is(Mutant::LetLoanLapse))
    else {
        return Some(due).filter(|&due| now < due);
    };
    let renewal = |place: Place, serial| match table.level >= Level::THIRTEEN {
        true => (Place { slot: lease_of(place.slot), ..place }, Verdict::RenewLease),
        false => (place, Verdict::Renew(serial)),
    };
    let mut renewals = BTreeMap::new();
    renewals.extend(popped.map(|loan| renewal(loan.place.clone(), loan.serial)));
    for asked in &mut loans.asked {
        asked.earlier.take().into_iter().for_each(|earlier| lender.release(earlier, Basis::Session, now));
        if let Some((keyspace, _)) = table.keyspace(asked.database.keyspace()) {
            renewals.extend(asked.places(keyspace).map(|place| renewal(place, asked.id.serial)));
        }
    }
    let settlement = |(place, verdict)| Settlement::new(place, verdict, Basis::Session, now);
    lender.settlements.extend(renewals.into_iter().map(settlement));
    loans.renewed_at = now;
    Some(now.after_ms(LOAN_RENEWED_MS))
}

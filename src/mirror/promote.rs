//! The switch-over to a copy. It needs only the target.
//!
//! ```text
//! wait until the mirror has caught up, or is dead, or has lost its source --> bar it --> wait until its lock is gone
//!   --> have the manager let clients write
//! ```
//! To *bar* a mirror is to replace its progress record with a value that stops it. Every write of a mirror has a
//! deadline that passes before its lock can expire. So none is applied once the lock is gone, and a mirror that takes
//! the lock later finds the bar.

use crate::clusters::{Clusters, Notice, Side, call, rest};
use crate::limits::{BETWEEN_TURNS_MS, PROMOTE_PATIENCE_MS, SILENCE_MS};
use crate::opening::Keyspace;
use crate::record::{Found, RECORDS, Record, change, lock_of, record_of};
use crate::{Error, may_pass};
use gtstore_protocol::client::{self, Answer, Call, Item, KeyspaceInfo, Target};
use gtstore_protocol::mutant::{Mutant, Planted};
use gtstore_protocol::ring::{Edit, Level};
use gtstore_protocol::text::utc;
use gtstore_protocol::wire::client::{Action, Status};

/// What is to be promoted.
#[derive(Clone, Debug)]
pub struct Promotion {
    /// The name of the copy.
    pub copy: String,
    /// How long to wait for a running mirror to catch up.
    pub wait_ms: u64,
    /// The copy is taken as it is, even if it was never complete.
    pub is_forced: bool,
    pub planted: Planted,
}

/// A copy that no mirror writes to any more.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Promoted {
    /// The copy has every change from before this time. It is `None` if the copy was never complete, or if mirroring
    /// was stopped by overwriting the progress record by hand.
    pub complete_until: Option<String>,
    /// The copy has every change from before the start of the promotion.
    pub has_caught_up: bool,
    /// Mirroring to the copy had already been stopped, by an earlier promotion or by hand.
    pub is_repeat: bool,
    /// The target refuses the late writes of a paused mirror. That needs a mirror that is newer than release 0.2.0, and
    /// for an eventual copy a target at compatibility level 11.
    pub is_fenced: bool,
}

/// Ends the mirroring to a copy. It may be repeated.
pub fn promote(clusters: &mut dyn Clusters, asked: &Promotion) -> Result<Promoted, Error> {
    let (name, table) = (&asked.copy, clusters.table(Side::Target)?);
    let copy = KeyspaceInfo::named(&table, name)?.id;
    let has_records = table.keyspace(RECORDS).is_some();
    let first = if has_records { get(clusters, record_of(name))? } else { Found::default() };
    // A copy must be able to take writes again even if somebody has deleted its record.
    if first.value.is_none() && !table.is_copy(copy) {
        let text = format!(
            "no mirror has written to {name:?} here; run this at the target, with the name of the copy"
        );
        return Err(Error::NoCopy(text));
    }
    let is_repeat = first.record().is_barred;
    let is_fenced = (copy.is_strong() || table.level >= Level::ELEVEN)
        && (is_repeat || table.is_copy(copy) || first.record().saved_at.is_some());
    let has_caught_up = !is_repeat && !asked.is_forced && await_mirror(clusters, asked, first)?;
    let complete_until = loop {
        let found = get(clusters, record_of(name))?;
        let mut record = found.record();
        if record.is_barred {
            break record.complete_until;
        }
        // The table is read again, since the copy may have been flushed or lost a majority during the wait.
        let table = insist(clusters, |clusters| clusters.table(Side::Target))?;
        if !Keyspace::find(&table, name).is_some_and(|keyspace| record.describes(&keyspace)) {
            record.complete_until = None;
        }
        if record.complete_until.is_none() && !asked.is_forced {
            return Err(Error::Conflict(format!(
                "{name:?} is not a complete copy, so any key may be missing. Nothing was changed; --force \
                 promotes it as it is"
            )));
        }
        let bar = Action::Put(record.bar(&utc(clusters.now().wall.0)));
        let effect = ask(clusters, &change(record_of(name), found.version, bar))?.effect();
        if effect.is_some_and(|effect| effect.status == Status::Applied) {
            break record.complete_until;
        }
    };
    let held = get(clusters, lock_of(name))?.version;
    while held != 0
        && !asked.planted.is(Mutant::PromoteWithoutLock)
        && get(clusters, lock_of(name))?.version == held
    {
        clusters.tell(Notice::Waits("the mirror is barred, and its lock has yet to end".to_owned()));
        rest(clusters)?;
    }
    insist(clusters, |clusters| admit_clients(clusters, name))
        .map_err(|error| still_read_only(name, error))?;
    Ok(Promoted { complete_until, has_caught_up, is_repeat, is_fenced })
}

/// Has the manager let clients write the copy. It is asked even if the table shows no mark, because a mirror's request
/// for one may still be on its way.
fn admit_clients(clusters: &mut dyn Clusters, name: &str) -> Result<(), client::Error> {
    let table = clusters.table(Side::Target)?;
    if table.level < Level::THIRTEEN {
        return Ok(());
    }
    let request = Edit::Promote(name.to_owned()).request(KeyspaceInfo::named(&table, name)?.id);
    call(clusters, Side::Target, Call::Ask { to: Target::Manager, request }).map(drop)
}

/// Adds to an error of the last step what state the promotion has reached.
fn still_read_only(name: &str, error: Error) -> Error {
    let Error::Call(error) = error else { return error };
    let text = format!(
        "mirrors are barred from {name:?}, but it may still refuse writes: {}. Repeat this command when the target's \
         manager answers",
        error.text
    );
    client::Error::new(error.kind, text).into()
}

/// Waits while a mirror is still copying changes made before this call. Returns whether all of them have arrived.
///
/// The time of this call is measured on the mirror's clock. The first record that is saved after the call may have been
/// stamped before it, so the time of the second one is used.
fn await_mirror(clusters: &mut dyn Clusters, asked: &Promotion, mut last: Found) -> Result<bool, Error> {
    let began = clusters.now();
    let (mut saves, mut saved_at, mut goal) = (0, began.mono, None);
    let mut locked_at = began.mono;
    loop {
        let (found, now) = (get(clusters, record_of(&asked.copy))?, clusters.now().mono);
        let Record { is_barred, complete_until, saved_at: own_time, is_source_silent, .. } = found.record();
        if found.version != std::mem::replace(&mut last, found.clone()).version {
            (saves, saved_at) = (saves + 1, now);
        }
        if saves >= 2 && goal.is_none() {
            goal = Some(own_time.clone().unwrap_or_else(|| utc(began.wall.0)));
        }
        if goal.is_some() && complete_until >= goal {
            return Ok(true);
        }
        // A mirror of 0.2.0 stops saving when it loses its source.
        let is_cut_off = is_source_silent || (own_time.is_none() && now >= saved_at.after_ms(SILENCE_MS));
        if get(clusters, lock_of(&asked.copy))?.value.is_some() {
            locked_at = now;
        }
        if is_barred || is_cut_off || now >= locked_at.after_ms(BETWEEN_TURNS_MS) {
            return Ok(false);
        }
        if now >= began.mono.after_ms(asked.wait_ms) && locked_at == now {
            let state = complete_until
                .map_or("it is not complete yet".to_owned(), |it| format!("it is complete until {it}"));
            return Err(Error::Conflict(format!(
                "the mirror is still bringing changes to {:?}: {state}. Nothing was changed; allow more time with \
                 --wait, or promote the copy as it is with --force",
                asked.copy
            )));
        }
        clusters.tell(Notice::Waits("the mirror may have further changes".to_owned()));
        rest(clusters)?;
    }
}

fn get(clusters: &mut dyn Clusters, item: Item) -> Result<Found, Error> {
    ask(clusters, &Call::Get { item }).map(Found::of)
}

fn ask(clusters: &mut dyn Clusters, request: &Call) -> Result<Answer, Error> {
    insist(clusters, |clusters| call(clusters, Side::Target, request.clone()))
}

/// Retries a step for long enough to outlast a change of leader, but not an outage.
fn insist<T>(
    clusters: &mut dyn Clusters,
    mut step: impl FnMut(&mut dyn Clusters) -> Result<T, client::Error>,
) -> Result<T, Error> {
    let until = clusters.now().mono.after_ms(PROMOTE_PATIENCE_MS);
    loop {
        match step(&mut *clusters) {
            Err(error) if may_pass(&error) && clusters.now().mono < until => rest(clusters)?,
            outcome => return Ok(outcome?),
        }
    }
}

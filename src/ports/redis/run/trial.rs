//! Runs the commands of several clients, one client after the other, on a snapshot of their keys. Such a *trial* writes
//! nothing: it yields the replies, the changes to commit, and the keys and pages that the snapshot lacks.

use super::errors::refusal;
use super::io::Database;
use super::snapshot::{Notes, Snapshot, Trial, TrialOptions};
use super::task::TaskContext;
use super::work::{CappedReply, Work};
use crate::limits::REDIS_SHARED_STEPS;
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::wire::client::Rejection;
use gtstore_values::call::Call;
use gtstore_values::commands::{View, reply_too_large};
use gtstore_values::lookups::Lookups;
use gtstore_values::pages::PageCache;
use gtstore_values::reply::Reply;
use std::collections::BTreeMap;

/// The result of executing commands tentatively on a snapshot.
#[derive(Debug)]
pub(super) struct Tried {
    /// The replies for the first clients. The other clients' commands are left out, because they would exceed a shared
    /// limit or the time for one turn of the event loop.
    pub(super) replies: Vec<Reply>,
    pub(super) notes: BTreeMap<Database, Notes>,
    /// One of the commands needs room on the disk.
    pub(super) grows: bool,
    /// A limit has ended the first client's script, which might succeed in a long step at a leader.
    pub(super) needs_long_step: bool,
    pub(super) lookups: Lookups,
}

/// Executes each client's commands in order. `snapshots` must have an entry for each database that they use.
pub(super) fn try_all(
    works: &[Work],
    snapshots: &BTreeMap<Database, Snapshot>,
    options: TrialOptions,
    cx: &TaskContext<'_>,
) -> Tried {
    let trials: Vec<_> =
        snapshots.iter().map(|(database, snapshot)| Trial::new(database, snapshot, options, cx)).collect();
    let page_caches: Vec<_> =
        trials.iter().map(|trial| PageCache::new(trial).keeping_events(options.notifies)).collect();
    let (mut replies, mut steps, mut grows, mut needs_long_step) = (Vec::new(), 0, false, false);
    for (work, at) in works.iter().zip(1..) {
        let seed = options.seed.wrapping_add(at << 32);
        let view = |(database, (trial, page_cache))| {
            let view = View::new(options.now.0, seed, cx.string_bytes_max(database));
            (database, view.with_page_cache(Some(page_cache)).within(Some(trial as _)))
        };
        let mut views: BTreeMap<&Database, View<'_>> =
            snapshots.keys().zip(trials.iter().zip(&page_caches)).map(view).collect();
        let marks: Vec<_> = page_caches.iter().map(PageCache::mark).collect();
        let lap = cx.stopwatch.map(|stopwatch| (stopwatch, stopwatch.now()));
        let ran = try_one(work, &mut views, cx).and_then(|reply| check_keys(&views, cx).map(|()| reply));
        if let Some((stopwatch, began)) = lap {
            let describe = || work.only_call().map_or_else(|| ("EXEC".to_owned(), None), Call::describe);
            stopwatch.end_command(began, ((ran.is_ok() || at == 1).then_some(0), 1), describe);
            stopwatch.end_run();
        }
        steps += views.values().map(|view| view.work().steps()).sum::<usize>();
        if ran.is_err() && at > 1 {
            // The limit may have been used up by earlier clients' commands, so undo these and leave them for later.
            page_caches.iter().zip(marks).for_each(|(page_cache, mark)| page_cache.undo(mark));
            break;
        }
        needs_long_step |= ran.as_ref().is_err_and(gtstore_values::runs::is_about_size);
        if ran.is_ok() || cx.local.node.is_planted(Mutant::KeepEndedScript) {
            grows |= views.values().any(View::needs_room);
            trials.iter().zip(views.values_mut()).for_each(|(trial, view)| trial.keep(view));
        } else {
            page_caches.iter().zip(marks).for_each(|(page_cache, mark)| page_cache.undo(mark));
        }
        replies.push(ran.unwrap_or_else(|error| work.discarded(error)));
        if steps >= REDIS_SHARED_STEPS {
            break;
        }
    }
    let lookups = page_caches.iter().fold(Lookups::default(), |sum, it| sum + it.lookups());
    let notes = snapshots
        .keys()
        .cloned()
        .zip(trials.iter().zip(page_caches).map(|(trial, page_cache)| trial.finish(page_cache)));
    Tried { replies, notes: notes.collect(), grows, needs_long_step, lookups }
}

/// Executes one client's commands. `Err` means that they have exceeded a limit, and their changes must be discarded.
fn try_one(
    work: &Work,
    views: &mut BTreeMap<&Database, View<'_>>,
    cx: &TaskContext<'_>,
) -> Result<Reply, Reply> {
    // A view loads keys fastest in sorted order. A script's declared keys are loaded only when it uses them, so unused
    // ones cannot conflict.
    for (database, key) in work.named_keys(false) {
        views.get_mut(database).map_or(Ok(()), |view| view.reach(key))?;
    }
    let replies = work.calls.iter().enumerate().filter_map(|(index, it)| {
        let view = views.get_mut(&it.database)?;
        let lap = cx.stopwatch.filter(|_| work.only_call().is_none()).map(|it| (it, it.now()));
        let reply = it.call.run(view);
        lap.into_iter().for_each(|(stopwatch, began)| stopwatch.end_member(began, index, &it.call));
        Some(view.hold_reply(&reply, false).err().unwrap_or(reply))
    });
    let CappedReply { reply, is_whole } = work.reply(replies);
    let over_limit = views.values().find_map(View::over_limit).cloned().or((!is_whole).then(reply_too_large));
    over_limit.filter(|_| work.writes() || work.reaches()).map_or(Ok(reply), Err)
}

/// Refuses commands that have written a key which is too long to be stored.
fn check_keys(views: &BTreeMap<&Database, View<'_>>, cx: &TaskContext<'_>) -> Result<(), Reply> {
    let max = cx.key_bytes_max();
    match views.values().flat_map(|view| view.written()).any(|(key, _)| key.len() > max) {
        true => Err(refusal(Rejection::KeyTooLong { max: max as u32 })),
        false => Ok(()),
    }
}

//! Runs the work of some clients on copies of their keys, one after the other, and finds what is missing for that.

use super::copies::{Copies, Notes, Terms, Trial};
use super::io::Database;
use super::task::Scene;
use super::work::Work;
use crate::limits::REDIS_SHARED_STEPS;
use gtstore_cluster::values::commands::{View, reply_too_large};
use gtstore_cluster::values::pages::Book;
use gtstore_cluster::values::reply::Reply;
use gtstore_protocol::mutant::Mutant;
use std::collections::BTreeMap;

/// What has come of it.
#[derive(Debug)]
pub(super) struct Tried {
    /// For the first works. The others would take too long for one turn of the loop.
    pub(super) replies: Vec<Reply>,
    pub(super) notes: BTreeMap<Database, Notes>,
    /// One of the commands needs room on the disk.
    pub(super) grows: bool,
}

/// `copies` has an entry for each database of the works.
pub(super) fn try_all(
    works: &[Work],
    copies: &BTreeMap<Database, Copies>,
    terms: Terms,
    scene: &Scene<'_>,
) -> Tried {
    let trials: Vec<_> = copies.values().map(|copies| Trial::new(copies, terms, scene.scripts)).collect();
    let books: Vec<_> = trials.iter().map(|trial| Book::new(trial).keeping_events(terms.notifies)).collect();
    let (mut replies, mut steps, mut grows) = (Vec::new(), 0, false);
    for (work, at) in works.iter().zip(1..) {
        let seed = terms.seed.wrapping_add(at << 32);
        let view = |(database, (trial, book))| {
            let view = View::new(terms.now.0, seed, scene.string_bytes_max(database));
            (database, view.with_book(Some(book)).within(Some(trial as _)))
        };
        let mut views: BTreeMap<&Database, View<'_>> =
            copies.keys().zip(trials.iter().zip(&books)).map(view).collect();
        let marks: Vec<_> = books.iter().map(Book::mark).collect();
        let ran = try_one(work, &mut views);
        steps += views.values().map(|view| view.work().steps()).sum::<usize>();
        if ran.is_err() && at > 1 {
            // The limit may be one that it shares with the works before it.
            books.iter().zip(marks).for_each(|(book, mark)| book.undo(mark));
            break;
        }
        if ran.is_ok() || scene.local.node.is_planted(Mutant::KeepEndedScript) {
            grows |= views.values().any(View::needs_room);
            trials.iter().zip(views.values_mut()).for_each(|(trial, view)| trial.keep(view));
        } else {
            books.iter().zip(marks).for_each(|(book, mark)| book.undo(mark));
        }
        replies.push(ran.unwrap_or_else(|error| work.discarded(error)));
        if steps >= REDIS_SHARED_STEPS {
            break;
        }
    }
    let notes = copies.keys().cloned().zip(trials.iter().zip(books).map(|(trial, book)| trial.finish(book)));
    Tried { replies, notes: notes.collect(), grows }
}

/// `Err` is the error of a limit, after which no change may stay.
fn try_one(work: &Work, views: &mut BTreeMap<&Database, View<'_>>) -> Result<Reply, Reply> {
    // A view takes its keys fastest in their order. A script gets only those that it uses, so others cannot conflict.
    for (database, key) in work.named_keys(false) {
        views.get_mut(database).map_or(Ok(()), |view| view.reach(key))?;
    }
    let replies = work.calls.iter().filter_map(|(database, call)| Some(call.run(views.get_mut(database)?)));
    let (reply, is_whole) = work.reply(replies);
    let over_limit = views.values().find_map(View::over_limit).cloned().or((!is_whole).then(reply_too_large));
    over_limit.filter(|_| work.writes() || work.reaches()).map_or(Ok(reply), Err)
}

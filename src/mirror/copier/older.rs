//! Reads and writes strong keys in clusters of older releases (below compatibility level 11), which have no special
//! requests for mirrors. It uses the fetch and commit requests with which Redis scripts run across several leaders.
//!
//! Such a source cannot name the pages that have changed, so a collection is read whole between two of its changes.
//! Such a target cannot take a collection in hidden parts, so a collection is replaced in one step or not at all.

use super::collection::Wish;
use super::strong::Store;
use crate::clusters::Side;
use crate::ends::{End, Ends, Read, about, carried};
use crate::limits::CALL_BYTES;
use crate::{Error, may_pass, mismatch};
use gtstore_protocol::client::Call;
use gtstore_protocol::types::Term;
use gtstore_values::commands::Stored;
use gtstore_values::mirror::{Cursor, NumberedPage, Reading};
use gtstore_values::pages::{PageName, collection_id, with_collection_id};
use gtstore_values::single_key::{Fetched, Head, Mark, PageCopy, Seen, Ticket};
use std::collections::VecDeque;

/// Reads collections from an older source, in the form in which a current one returns them. The cursor holds the key's
/// version, so it shows only whether the collection has changed, and not which pages have.
pub(super) fn read_all(ends: &mut Ends<'_>, wishes: &[Wish]) -> Result<Vec<Reading>, Error> {
    let fetch = |Wish { key, since, wanted, bytes }: &Wish| {
        let name = PageName { owner: key, id: since.map_or(0, |since| since.id) };
        let action =
            Head::default().fetch(Ticket::default(), 0, wanted.iter().map(|&it| name.key(it)).collect());
        Read { call: ends.source.command(key, action), bytes: *bytes }
    };
    let outcomes = ends.read_all(Side::Source, wishes.iter().map(fetch).collect())?;
    let mut readings = Vec::new();
    for (wish, outcome) in wishes.iter().zip(outcomes) {
        let reply = outcome.and_then(carried).map_err(|error| about(Side::Source, &wish.key, &error))?;
        let Fetched { seen: Seen { mark, stored }, pages } = Fetched::decode(reply).ok_or_else(mismatch)?;
        let id = stored.as_ref().and_then(|stored| collection_id(stored.kind, &stored.bytes));
        let (Mark::Value { version, .. } | Mark::Absent(version)) = mark;
        let cursor = id.map(|id| Cursor { id, term: Term::default(), change: version });
        let goes_on = cursor.is_some() && cursor == wish.since;
        let numbered =
            wish.wanted.iter().zip(pages).map(|(&number, page)| NumberedPage { number, bytes: page.bytes });
        readings.push(Reading {
            stored,
            pages: numbered.filter(|_| goes_on).collect(),
            cursor,
            goes_on,
            is_current: true,
        });
    }
    // These reads address their keyspace by name. If the source was deleted and created again meanwhile, every key
    // would seem absent.
    if readings.iter().any(|reading| reading.stored.is_none()) {
        ends.check_source()?;
    }
    Ok(readings)
}

/// Stores values, each on condition that its key has not changed since a moment at which this mirror held the lock. So
/// a delayed write cannot replace one that a client has made after a promotion.
pub(super) fn store_all(ends: &mut Ends<'_>, stores: Vec<Store>) -> Result<(), Error> {
    let mut queue = VecDeque::from(stores);
    while !queue.is_empty() {
        let round = ends.target.link.take(&mut queue, Store::bytes);
        let look = |store: &Store| Read {
            call: ends.target.command(&store.key, Head::default().look()),
            bytes: CALL_BYTES,
        };
        let looks = ends.read_all(Side::Target, round.items.iter().map(look).collect())?;
        let mut calls = Vec::new();
        for (store, outcome) in round.items.iter().zip(looks) {
            let reply = outcome.and_then(carried).map_err(|error| about(Side::Target, &store.key, &error))?;
            let (seen, id) = (Seen::decode(reply).ok_or_else(mismatch)?, ends.clusters.random() as u64);
            calls.push(commit(&ends.target, store, seen.mark, id));
        }
        ends.confirm_turn()?;
        let (outcomes, mut failure) = (ends.write_round(round.bytes, |_, _| calls)?, None);
        for (store, outcome) in round.items.into_iter().zip(outcomes) {
            match outcome.and_then(carried) {
                Ok(_) => {}
                Err(error) if may_pass(&error) => {
                    queue.push_back(store);
                    failure = Some(error.text);
                }
                Err(error) => return Err(about(Side::Target, &store.key, &error)),
            }
        }
        failure.map_or(Ok(()), |why| ends.wait_to_write(&why))?;
    }
    Ok(())
}

/// Builds the call that replaces a key if its version and expiry still equal `mark`. The pages are stored under the new
/// collection `id`, and the old pages are left for the target's background cleanup.
fn commit(target: &End, Store { key, stored, pages, .. }: &Store, mark: Mark, id: u64) -> Call {
    let stored =
        stored.as_ref().map(|it| Stored { bytes: with_collection_id(it.kind, &it.bytes, id), ..it.clone() });
    let name = PageName { owner: key, id };
    let pages = pages.iter().map(|page| PageCopy { key: name.key(page.number), bytes: page.bytes.clone() });
    let head = Head { guard: Some(mark), ..Head::default() };
    target.command(key, head.commit(Ticket::default(), Some(stored), pages.collect(), true))
}

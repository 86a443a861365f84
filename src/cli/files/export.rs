//! `export`: every key of a keyspace, each read by quorum, with a count at the end.

use super::FAILURES_TOLD;
use super::lines::{format_of_name, write_line};
use super::target::Target;
use crate::cli::ask::{ask_status, ask_table, dump_page, roll_call, settings_in};
use crate::cli::exit::{CommandResult, Exit, Failure, exit_of};
use crate::cli::options::FileFormat;
use crate::cli::progress::Progress;
use crate::client::{Error, Reason, Store};
use crate::register::is_pinned;
use crate::report::survey::{Page, Roster};
use crate::ring::tag_of;
use crate::ring::{KeyspaceSettings, Sector, Table};
use crate::shell::blocking::{IN_FLIGHT, IN_FLIGHT_BYTES};
use crate::shell::console::say;
use crate::text::quoted;
use crate::types::{Actor, Dot, NodeId, SectorId};
use crate::wire::client::DumpEntry;
use bytes::Bytes;
use std::collections::{BTreeSet, VecDeque};
use std::io::{self, Write};

/// Keys an export reads at once.
const EXPORT_BATCH: usize = 2 * IN_FLIGHT;
/// The export stops after this many consecutive keys without a quorum, since each further key would probably use
/// up its whole timeout too. A single sector whose owners are down rarely has this many keys.
const UNAVAILABLE_KEYS_MAX: u64 = 2 * IN_FLIGHT as u64;

/// The sort key of every node's listing: sector, key hash, key. Merging in any other order would yield a key once
/// per node.
type Place = (SectorId, u32, Bytes);

/// One node's keys in listing order, fetched page by page.
struct Source {
    node: NodeId,
    addr: String,
    page: VecDeque<Listed>,
    listing: Listing,
}

/// A key in one node's listing.
struct Listed {
    place: Place,
    /// Total bytes of its values; `None` for a tombstone.
    value_bytes: Option<usize>,
}

/// How far a node's keys have been listed.
enum Listing {
    /// More keys follow this cursor.
    After(Cursor),
    /// The listing is complete.
    Whole,
    /// The node failed. The keys listed so far are used; the rest are unknown.
    Broken,
}

impl Listed {
    fn of(entry: DumpEntry) -> Self {
        // A strong key that a transaction has locked may have a committed value that is still inside the lock.
        let is_locked = |dot: Dot, stamp| dot.actor == Actor::default() && is_pinned(stamp);
        let lengths = entry
            .siblings
            .iter()
            .filter_map(|&(dot, stamp, bytes)| bytes.or(is_locked(dot, stamp).then_some(0)));
        let value_bytes = lengths.map(|bytes| bytes as usize).reduce(usize::saturating_add);
        Self { place: (entry.sector, tag_of(&entry.key), entry.key), value_bytes }
    }
}

impl Source {
    fn new(node: NodeId, addr: String) -> Self {
        Self { node, addr, page: VecDeque::new(), listing: Listing::After(None) }
    }

    /// The position of the next key, without consuming it. A node that fails is skipped from then on; other
    /// replicas list its keys.
    fn peek(&mut self, fetch: &mut Fetch<'_>) -> Option<&Place> {
        while self.page.is_empty()
            && let Listing::After(after) = &mut self.listing
        {
            let before = after.take();
            match fetch(&self.addr, before.clone()).and_then(|page| in_order(before, page)) {
                Ok((page, next)) => {
                    self.page = page;
                    self.listing = next.map_or(Listing::Whole, |next| Listing::After(Some(next)));
                }
                Err(failure) => {
                    say(format_args!("gtstore: keys of node {}: {failure}", self.node));
                    self.listing = Listing::Broken;
                }
            }
        }
        self.page.front().map(|listed| &listed.place)
    }
}

/// The key after which a listing continues; `None` for the first page.
type Cursor = Option<(SectorId, Bytes)>;

/// Fetches the page after a cursor from the node at an address.
type Fetch<'a> = dyn FnMut(&str, Cursor) -> Result<Page, Failure> + 'a;

/// Checks that a page is in the order that merging needs. Returns its keys and the next cursor.
fn in_order(before: Cursor, (entries, next): Page) -> Result<(VecDeque<Listed>, Cursor), Failure> {
    let listed: VecDeque<Listed> = entries.into_iter().map(Listed::of).collect();
    let before = before.map(|(sector, key)| (sector, tag_of(&key), key));
    let places = before.iter().chain(listed.iter().map(|listed| &listed.place));
    if places.is_sorted_by(|one, other| one < other) {
        return Ok((listed, next));
    }
    Err(Failure::new(Exit::Error, "they are not in the order of this version of gtstore"))
}

/// Counts the sectors that fewer than N - W + 1 owners listed, where an acknowledged write may have been missed.
/// An owner counts only if it holds the sector in both tables: otherwise it may have been listed before it
/// received the sector or after it gave it away.
fn uncertain_sectors(
    (first, last): (&Table, &Table),
    settings: KeyspaceSettings,
    listed: &BTreeSet<NodeId>,
) -> usize {
    let needed = usize::from(settings.n.saturating_sub(settings.w)) + 1;
    let is_certain = |(before, after): &(&Sector, &Sector)| {
        let n = settings.n.into();
        let has_kept = |node: &NodeId| after.holders(n).any(|holder| holder == *node);
        before.holders(n).filter(|node| listed.contains(node) && has_kept(node)).count() >= needed
    };
    first.sectors.len() - first.sectors.iter().zip(&last.sectors).filter(is_certain).count()
}

/// The next keys to read, bounded by count and by bytes so that the reads finish within their timeout.
fn next_batch(sources: &mut [Source], fetch: &mut Fetch<'_>) -> Vec<Bytes> {
    let (mut keys, mut bytes) = (Vec::new(), 0);
    while keys.len() < EXPORT_BATCH
        && bytes < IN_FLIGHT_BYTES
        && let Some((key, value_bytes)) = next_key(sources, fetch)
    {
        bytes += value_bytes;
        keys.push(key);
    }
    keys
}

/// The next distinct key of the merged listings, with its value bytes. Skips keys that have only tombstones.
fn next_key(sources: &mut [Source], fetch: &mut Fetch<'_>) -> Option<(Bytes, usize)> {
    loop {
        let mut least: Option<Place> = None;
        for source in &mut *sources {
            if let Some(place) = source.peek(fetch)
                && least.as_ref().is_none_or(|least| place < least)
            {
                least = Some(place.clone());
            }
        }
        let place = least?;
        let mut value_bytes = None;
        for source in &mut *sources {
            if let Some(listed) = source.page.pop_front_if(|listed| listed.place == place) {
                value_bytes = value_bytes.max(listed.value_bytes);
            }
        }
        if let Some(value_bytes) = value_bytes {
            return Some((place.2, value_bytes));
        }
    }
}

/// Counters of an export.
#[derive(Default)]
struct Tally {
    done: u64,
    /// Values exported, one per line.
    values: u64,
    /// Exported values that have a time to live.
    expiring: usize,
    failed: u64,
    /// The exit code of the first failed read.
    exit: Option<Exit>,
    /// Consecutive keys without a quorum.
    unavailable: u64,
}

impl Tally {
    fn note_failure(&mut self, error: &Error) {
        self.failed += 1;
        let exit = exit_of(error);
        self.exit.get_or_insert(exit);
        // An unreadable copy affects this key only.
        let is_lost = exit == Exit::Unavailable && !matches!(error.reason, Some(Reason::Unreadable { .. }));
        self.unavailable = if is_lost { self.unavailable + 1 } else { 0 };
    }

    /// Whether the export should stop.
    fn is_hopeless(&self) -> bool {
        self.unavailable >= UNAVAILABLE_KEYS_MAX
    }
}

/// `export FILE|-`: the keys of the keyspace, in sector order, each read by quorum.
pub(crate) fn export(
    store: &mut Store,
    out: &mut dyn Write,
    file: &str,
    format: Option<FileFormat>,
) -> CommandResult {
    let format = format.or_else(|| format_of_name(file)).unwrap_or(FileFormat::JsonLines);
    // Fetch the table first: every write acknowledged before now is on the owners it names.
    let table = ask_table(store)?;
    let settings = settings_in(&table, store)?;
    let status = ask_status(store)?;
    let copies: u64 = status.nodes.iter().map(|node| node.vitals.keys).sum();
    let expected = copies / u64::from(status.n.max(1));
    let up = status.nodes.into_iter().filter(|node| node.health.is_up());
    let up: Vec<(NodeId, String)> = up.map(|node| (node.node, node.addr)).collect();
    // Another node at a member's address must not be counted as that member.
    let replaced = roll_call(store, Roster::of(up.clone())).replaced;
    let present = up.into_iter().filter(|node| !replaced.contains_key(&node.0));
    let mut sources: Vec<Source> = present.map(|(node, addr)| Source::new(node, addr)).collect();
    let mut target = Target::open(out, file)?;
    let mut progress =
        Progress::new("exporting", "keys", (store.options().keyspace.is_empty()).then_some(expected));
    let copied = store.insisting(|store| copy(store, &mut sources, target.writer(), format, &mut progress));
    progress.clear();
    let tally = match copied {
        Ok(tally) => tally,
        Err(error) => return Err(target.discard(error)),
    };
    if format == FileFormat::Tabs && tally.expiring > 0 {
        say(format_args!(
            "gtstore: {} values have a time to live, which tab-separated lines cannot carry: imported from this \
             file they never expire; --format jsonl carries it",
            tally.expiring
        ));
    }
    let lack = match ask_table(store) {
        Ok(latest) => lack((&table, &latest), settings, &sources),
        Err(error) => Some(format!("keys may be missing, if sectors have moved meanwhile: {error}")),
    };
    let stopped = tally.is_hopeless().then(|| stopped(&tally));
    let is_whole = tally.failed == 0 && lack.is_none();
    let but = if is_whole { "" } else { ", NOT WHOLE" };
    let (done, failed, rate) = (tally.done, tally.failed, progress.rate(tally.done));
    let values = if tally.values == done { String::new() } else { format!(" ({} values)", tally.values) };
    let count = format!("exported {done} keys{values}, {failed} failed{but} ({rate})");
    if is_whole {
        target.finish()?;
        // On standard output the summary would be mistaken for a key.
        say(count);
        return Ok(());
    }
    say(count);
    let kept = target.keep_partial()?;
    Err(match (stopped.or(lack), tally.exit) {
        (Some(lack), _) => Failure::new(Exit::Unavailable, format!("{lack}{kept}; see `gtstore health`")),
        (None, exit) => {
            let text = format!("{failed} keys could not be read{kept}; see `gtstore health`");
            Failure::new(exit.unwrap_or(Exit::Error), text)
        }
    })
}

/// Reads every key by quorum and writes it to `target`. Only a write error is returned.
fn copy(
    store: &mut Store,
    sources: &mut [Source],
    target: &mut dyn Write,
    format: FileFormat,
    progress: &mut Progress,
) -> io::Result<Tally> {
    let mut tally = Tally::default();
    loop {
        let mut fetch = |addr: &str, after| dump_page(store, addr, after);
        let keys = next_batch(sources, &mut fetch);
        if keys.is_empty() {
            return Ok(tally);
        }
        let results = store.get_many(&keys);
        for (key, result) in keys.iter().zip(results) {
            match result {
                Ok(entry) => {
                    tally.unavailable = 0;
                    for version in &entry.values {
                        write_line(target, format, key, &version.value, version.expiry)?;
                    }
                    tally.expiring += entry.values.iter().filter(|value| value.expiry.is_some()).count();
                    tally.done += u64::from(!entry.values.is_empty());
                    tally.values += entry.values.len() as u64;
                }
                Err(error) => {
                    tally.note_failure(&error);
                    if tally.failed as usize <= FAILURES_TOLD {
                        say(format_args!("gtstore: {} not exported: {error}", quoted(key)));
                    }
                }
            }
        }
        if tally.is_hopeless() {
            return Ok(tally);
        }
        progress.show(tally.done, tally.done);
    }
}

/// The message for an export that stopped early.
fn stopped(tally: &Tally) -> String {
    format!(
        "too few owners answered for {} keys in a row: the export has stopped. Try again when more nodes are \
         up, or take what a single copy says of each key, which may be old: export -r 1",
        tally.unavailable
    )
}

/// Why keys may be missing, if so: nodes could not be listed, or sectors moved between the two tables.
fn lack(tables: (&Table, &Table), settings: KeyspaceSettings, sources: &[Source]) -> Option<String> {
    let whole = sources.iter().filter(|source| matches!(source.listing, Listing::Whole));
    let listed: BTreeSet<NodeId> = whole.map(|source| source.node).collect();
    let uncertain = uncertain_sectors(tables, settings, &listed);
    let silent = tables.0.present().map(|(node, _)| node).filter(|node| !listed.contains(node));
    let silent: Vec<String> = silent.map(|node| node.to_string()).collect();
    let why = match silent.as_slice() {
        [] => {
            "they have moved meanwhile: export again when 'gtstore cluster transfers' shows none".to_owned()
        }
        silent => {
            format!("too few owners could be asked for their keys (not node {})", silent.join(", "))
        }
    };
    let sectors = tables.0.sectors.len();
    (uncertain > 0).then(|| format!("keys may be missing: in {uncertain} of {sectors} sectors {why}"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::client::ErrorKind;
    use crate::ring::Slot;
    use crate::types::{ClusterId, Epoch, Stamp};
    use std::collections::BTreeMap;

    /// By node address: the positions of its keys, and whether each has a value.
    type Nodes = BTreeMap<String, BTreeMap<Place, bool>>;

    /// Pages of three, as a node gives them.
    fn page(nodes: &Nodes, addr: &str, after: Cursor) -> Page {
        let after = after.map(|(sector, key)| (sector, tag_of(&key), key));
        let rest = nodes[addr].iter().filter(|entry| after.as_ref().is_none_or(|after| entry.0 > after));
        let entries: Vec<DumpEntry> = rest.take(3).map(entry).collect();
        let next = entries.last().map(|entry| (entry.sector, entry.key.clone()));
        (entries, next)
    }

    fn entry((place, has_value): (&Place, &bool)) -> DumpEntry {
        let sibling = (Dot::default(), Stamp::default(), has_value.then_some(1));
        DumpEntry { sector: place.0, key: place.2.clone(), siblings: vec![sibling] }
    }

    #[test]
    fn each_key_is_exported_once_however_copies_differ() {
        let (mut nodes, mut wanted) = (Nodes::new(), BTreeSet::new());
        for number in 0..400u16 {
            let key = Bytes::from(format!("key{number}"));
            let place = (SectorId(number % 5), tag_of(&key), key.clone());
            // All combinations of holders, and tombstones among values.
            let holders = number / 5 % 8;
            for node in (0..3).filter(|node| holders >> node & 1 == 1) {
                let has_value = (number + node) % 4 != 0;
                nodes.entry(format!("n{node}")).or_default().insert(place.clone(), has_value);
                if has_value {
                    wanted.insert(key.clone());
                }
            }
        }
        let mut sources: Vec<Source> =
            (0..3).map(|node| Source::new(NodeId(node + 1), format!("n{node}"))).collect();
        let mut fetch = |addr: &str, after| Ok(page(&nodes, addr, after));
        let next = || next_key(&mut sources, &mut fetch).map(|(key, _)| key);
        let keys: Vec<Bytes> = std::iter::from_fn(next).collect();
        assert_eq!(keys.len(), wanted.len());
        assert_eq!(keys.into_iter().collect::<BTreeSet<_>>(), wanted);
        assert!(sources.iter().all(|source| matches!(source.listing, Listing::Whole)));
    }

    #[test]
    fn a_locked_strong_key_is_read_although_it_is_listed_without_a_value() {
        let pinned = (0..).map(Stamp).find(|&stamp| is_pinned(stamp)).unwrap();
        let is_read = |node, stamp| {
            let dot = Dot { actor: Actor { node: NodeId(node), ..Actor::default() }, seq: 1 };
            let entry =
                DumpEntry { sector: SectorId(0), key: "k".into(), siblings: vec![(dot, stamp, None)] };
            Listed::of(entry).value_bytes.is_some()
        };
        assert!(is_read(0, pinned));
        assert!(!is_read(0, Stamp::default()) && !is_read(1, pinned), "tombstones, strong and eventual");
    }

    #[test]
    fn of_large_values_few_are_read_at_a_time() {
        for (length, at_once) in [(1 << 20, 4), (8 << 20, 1), (0, 20)] {
            let mut fetch = |_: &str, after: Cursor| {
                let key = |number| Bytes::from(format!("key{number:02}"));
                let mut keys: Vec<Bytes> = (0..20).map(key).collect();
                keys.sort_by_key(|key| (tag_of(key), key.clone()));
                let sibling = (Dot::default(), Stamp::default(), Some(length));
                let entry = |key| DumpEntry { sector: SectorId(0), key, siblings: vec![sibling] };
                assert_eq!(after, None, "one page has them all");
                Ok((keys.into_iter().map(entry).collect(), None))
            };
            let mut sources = [Source::new(NodeId(1), "n1".to_owned())];
            assert_eq!(next_batch(&mut sources, &mut fetch).len(), at_once, "values of {length} bytes");
        }
    }

    #[test]
    fn only_owners_that_keep_their_copies_meanwhile_answer_for_a_sector() {
        let settings = KeyspaceSettings::majority(3);
        let listed: BTreeSet<NodeId> = (1..=6).map(NodeId).collect();
        let table = |slots: [Slot; 3]| {
            let sector = Sector { conf_epoch: Epoch(1), slots: slots.to_vec() };
            Table { sectors: vec![sector], ..Table::new(ClusterId(1), 3, 1) }
        };
        let settled = |nodes: [u32; 3]| table(nodes.map(|node| Slot::Settled(NodeId(node))));
        let first = settled([1, 2, 3]);
        let uncertain = |last: &Table| uncertain_sectors((&first, last), settings, &listed);
        assert_eq!(uncertain(&first), 0);
        assert_eq!(uncertain(&settled([1, 4, 3])), 0);
        assert_eq!(uncertain(&settled([1, 4, 5])), 1);
        let moving = |old, new| Slot::Moving { old: NodeId(old), new: NodeId(new), since: Epoch(1) };
        assert_eq!(uncertain(&table([moving(1, 4), moving(2, 5), moving(3, 6)])), 0, "all have it yet");
        assert_eq!(uncertain_sectors((&first, &first), settings, &BTreeSet::from([NodeId(1)])), 1);
    }

    #[test]
    fn an_export_stops_for_nodes_that_are_away_and_for_no_other_failure() {
        let mut tally = Tally::default();
        let error = |reason| Error { reason, ..Error::new(ErrorKind::Failed, "") };
        for _ in 0..2 * UNAVAILABLE_KEYS_MAX {
            tally.note_failure(&error(Some(Reason::Unreadable { copies: 1 })));
        }
        assert!(!tally.is_hopeless());
        for reason in [None, Some(Reason::NoQuorum)].into_iter().cycle().take(UNAVAILABLE_KEYS_MAX as usize) {
            assert!(!tally.is_hopeless());
            tally.note_failure(&error(reason));
        }
        assert!(tally.is_hopeless() && tally.exit == Some(Exit::Unavailable));
    }

    #[test]
    fn a_list_in_another_order_is_not_merged() {
        let mut keys = ["a", "b", "c"].map(|key| Bytes::from_static(key.as_bytes()));
        keys.sort_by_key(|key| tag_of(key));
        let listed = |order: [usize; 3]| {
            let entries = order.map(|at| entry((&(SectorId(1), 0, keys[at].clone()), &true))).to_vec();
            in_order(Some((SectorId(0), keys[2].clone())), (entries, None)).is_ok()
        };
        assert!(listed([0, 1, 2]) && !listed([0, 2, 1]) && !listed([0, 0, 1]));
    }
}

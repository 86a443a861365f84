//! Accumulates the progress of moving sector copies over successive polls.
//!
//! A source node soon stops listing a finished copy. A copy that was seen moving counts as done as long as the
//! table names its target as an owner.

use super::json::object;
use gtstore_protocol::ring::{Slot, Table};
use gtstore_protocol::types::{Instant, NodeId, SectorId};
use gtstore_protocol::wire::client::TransferStatus;
use serde_json::{Map, Value};
use std::collections::{BTreeMap, BTreeSet, VecDeque};

/// Polls over which rates are averaged (ten seconds), since sending speed fluctuates.
const LOOKS_MEASURED: usize = 20;

/// Source and target node.
type Pair = (NodeId, NodeId);

/// The progress of all sector copies that any poll has seen moving.
#[derive(Debug, Default)]
pub struct Tally {
    copies: BTreeMap<(Pair, SectorId), Copy>,
    /// Each pair's progress at the recent polls, oldest first.
    looks: VecDeque<(Instant, BTreeMap<Pair, Sums>)>,
}

#[derive(Clone, Copy, Debug, Default)]
struct Copy {
    keys: u64,
    keys_total: u64,
    bytes: u64,
    done: bool,
    is_gone: bool,
}

/// Totals over a set of copies.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Sums {
    pub copies: u64,
    pub done: u64,
    pub keys: u64,
    pub keys_total: u64,
    pub bytes: u64,
    /// The recent rate of transfer; `None` until there have been two polls.
    pub bytes_per_second: Option<u64>,
    /// The estimated time left; `None` if no progress was seen. In the overall total, this is the time of the slowest
    /// source.
    pub seconds_left: Option<u64>,
}

impl Tally {
    /// Adds one poll: the table, and the transfers that each source reports.
    pub fn add<'a>(
        &mut self,
        now: Instant,
        table: &Table,
        told: impl IntoIterator<Item = (NodeId, &'a [TransferStatus])>,
    ) {
        let mut there = BTreeSet::new();
        for (id, sector) in (0..).map(SectorId).zip(&table.sectors) {
            there.extend(table.redistribution_streams(id).into_keys().map(|pair| (pair, id)));
            for &slot in &sector.slots {
                if let Slot::Moving { new, .. } = slot {
                    there.extend(table.sources(id, slot).into_iter().map(|from| ((from, new), id)));
                }
            }
        }
        for (from, rows) in told {
            for row in rows {
                let id = ((from, row.to), row.sector);
                there.insert(id);
                let TransferStatus { keys, keys_total, bytes, done, .. } = *row;
                self.copies.insert(id, Copy { keys, keys_total, bytes, done, is_gone: false });
            }
        }
        let seen = self.copies.values().fold((0, 0), |sum, copy| (sum.0 + copy.bytes, sum.1 + copy.keys));
        let bytes_per_key = seen.0.checked_div(seen.1).unwrap_or(0);
        self.copies.retain(|id, copy| {
            if there.contains(id) {
                return true;
            }
            // The copy has finished or was cancelled. Its bytes since the last poll are estimated from the mean bytes
            // per key.
            let bytes = copy.bytes + copy.keys_total.saturating_sub(copy.keys) * bytes_per_key;
            *copy = Copy { keys: copy.keys_total, bytes, done: true, is_gone: true, ..*copy };
            let ((_, to), sector) = *id;
            let mut homes = table.homes.now.values().copied().chain([sector]);
            homes.any(|home| table.sector(home).holders(usize::MAX).any(|holder| holder == to))
        });
        for id in there {
            self.copies.entry(id).or_default().is_gone = false;
        }
        if self.looks.len() >= LOOKS_MEASURED {
            self.looks.pop_front();
        }
        self.looks.push_back((now, self.added_up()));
    }

    /// Whether any copy is moving, including one that has arrived but is not settled in the table yet.
    pub fn is_moving(&self) -> bool {
        self.copies.values().any(|copy| !copy.is_gone)
    }

    /// The time of the last poll.
    pub fn looked_at(&self) -> Option<Instant> {
        self.looks.back().map(|look| look.0)
    }

    /// Whether the node is the source of an unfinished copy.
    pub fn waits_for(&self, node: NodeId) -> bool {
        self.copies.iter().any(|(((from, _), _), copy)| *from == node && !copy.done)
    }

    /// Whether the node is the target of an unfinished copy.
    pub fn waits_to_reach(&self, node: NodeId) -> bool {
        self.copies.iter().any(|(((_, to), _), copy)| *to == node && !copy.done)
    }

    /// The number of copies that have arrived, and the number of all copies, counted as in a plan. A copy that is
    /// rebuilt for a dead node has several sources, each of which counts in [`Sums`]. Here it counts once, and has
    /// arrived when its last source is done.
    pub fn moves(&self) -> (u64, u64) {
        let mut moves = BTreeMap::new();
        for (&((_, to), sector), copy) in &self.copies {
            *moves.entry((to, sector)).or_insert(true) &= copy.done;
        }
        (moves.values().filter(|&&is_done| is_done).count() as u64, moves.len() as u64)
    }

    /// Totals and rates for each pair.
    pub fn pairs(&self) -> BTreeMap<Pair, Sums> {
        let mut pairs = self.added_up();
        for (pair, sums) in &mut pairs {
            self.measure(sums, |other| other == *pair);
        }
        pairs
    }

    /// Totals and rates over all pairs.
    pub fn sums(&self) -> Sums {
        let mut givers: BTreeMap<NodeId, Sums> = BTreeMap::new();
        let mut all = Sums::default();
        for ((from, _), sums) in self.added_up() {
            givers.entry(from).or_default().add(&sums);
            all.add(&sums);
        }
        self.measure(&mut all, |_| true);
        // Sources send in parallel, so the slowest determines the time left.
        let left = givers.iter_mut().map(|(&giver, sums)| {
            self.measure(sums, |(from, _)| from == giver);
            sums.seconds_left
        });
        all.seconds_left = left.collect::<Option<Vec<u64>>>().and_then(|left| left.into_iter().max());
        all
    }

    /// The overall totals and those of each pair.
    pub fn json(&self) -> Map<String, Value> {
        let pair = |((from, to), sums): (Pair, Sums)| {
            let mut row = object([("from", from.0.into()), ("to", to.0.into())]);
            row.append(&mut sums.json());
            row
        };
        let mut all = object([("moving", self.is_moving().into())]);
        all.append(&mut self.sums().json());
        let (moves_done, moves) = self.moves();
        all.extend(object([
            ("pairs", self.pairs().into_iter().map(pair).collect()),
            ("moves", moves.into()),
            ("moves_done", moves_done.into()),
        ]));
        all
    }

    fn added_up(&self) -> BTreeMap<Pair, Sums> {
        let mut pairs: BTreeMap<Pair, Sums> = BTreeMap::new();
        for ((pair, _), copy) in &self.copies {
            let Copy { keys, keys_total, bytes, done, .. } = *copy;
            let one = Sums { copies: 1, done: done.into(), keys, keys_total, bytes, ..Sums::default() };
            pairs.entry(*pair).or_default().add(&one);
        }
        pairs
    }

    /// Fills in the rate and the time left of the selected pairs, from the oldest and the latest poll.
    fn measure(&self, sums: &mut Sums, is_meant: impl Fn(Pair) -> bool) {
        let at = |(when, pairs): &(Instant, BTreeMap<Pair, Sums>)| {
            let mut meant = Sums::default();
            pairs.iter().filter(|(pair, _)| is_meant(**pair)).for_each(|(_, sums)| meant.add(sums));
            (*when, meant)
        };
        let (Some(first), Some(last)) = (self.looks.front().map(at), self.looks.back().map(at)) else {
            return;
        };
        let Some((keys_per_second, bytes_per_second)) = rates(first, last) else { return };
        sums.bytes_per_second = Some(bytes_per_second as u64);
        let keys_left = sums.keys_total.saturating_sub(sums.keys);
        if sums.done == sums.copies || (keys_left == 0 && sums.keys > 0) {
            sums.seconds_left = Some(0);
        } else if keys_per_second > 0.0 {
            // Nodes start slowly and speed up while clients are unaffected, so use the recent rate if it is higher.
            let middle = self.looks.get(self.looks.len() / 2).map(at);
            let lately = middle.and_then(|middle| rates(middle, last)).map_or(0.0, |(keys, _)| keys);
            let seconds = keys_left as f64 / keys_per_second.max(lately);
            sums.seconds_left = Some(seconds.ceil() as u64);
        }
    }
}

/// Keys and bytes per second between two polls.
fn rates((began, first): (Instant, Sums), (ended, last): (Instant, Sums)) -> Option<(f64, f64)> {
    let seconds = ended.micros_since(began) as f64 / 1e6;
    let rate = |now: u64, then: u64| now.saturating_sub(then) as f64 / seconds;
    (seconds > 0.0).then(|| (rate(last.keys, first.keys), rate(last.bytes, first.bytes)))
}

impl Sums {
    fn json(&self) -> Map<String, Value> {
        object([
            ("copies", self.copies.into()),
            ("done", self.done.into()),
            ("keys", self.keys.into()),
            ("keys_total", self.keys_total.into()),
            ("bytes", self.bytes.into()),
            ("bytes_per_second", self.bytes_per_second.into()),
            ("seconds_left", self.seconds_left.into()),
        ])
    }

    fn add(&mut self, other: &Sums) {
        self.copies += other.copies;
        self.done += other.done;
        self.keys += other.keys;
        self.keys_total += other.keys_total;
        self.bytes += other.bytes;
    }

    /// Progress by keys, or by copies if there are no keys.
    pub fn progress_percent(&self) -> u64 {
        let by_copies = || (self.done * 100).checked_div(self.copies).unwrap_or(100);
        (self.keys * 100).checked_div(self.keys_total).unwrap_or_else(by_copies)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use gtstore_protocol::ring::Sector;
    use gtstore_protocol::types::{ClusterId, Epoch};

    /// A table of two sectors, of which `moving` move from node 1 to node 2.
    fn table(moving: usize) -> Table {
        let slot = |at: usize| match at {
            at if at < moving => Slot::Moving { old: NodeId(1), new: NodeId(2), since: Epoch(1) },
            _ => Slot::Settled(NodeId(2)),
        };
        let sector = |at| Sector { conf_epoch: Epoch(1), slots: vec![slot(at)] };
        Table { sectors: (0..2).map(sector).collect(), ..Table::new(ClusterId(1), 1, 2) }
    }

    fn add(tally: &mut Tally, second: u64, table: &Table, rows: &[(u16, u64, bool)]) {
        let row = |&(sector, keys, done): &(u16, u64, bool)| TransferStatus {
            sector: SectorId(sector),
            to: NodeId(2),
            keys,
            keys_total: 100,
            bytes: 10 * keys,
            done,
        };
        let rows: Vec<_> = rows.iter().map(row).collect();
        tally.add(Instant(second * 1_000_000), table, [(NodeId(1), &rows[..])]);
    }

    #[test]
    fn what_was_on_its_way_and_is_gone_has_arrived() {
        let mut tally = Tally::default();
        assert!(!tally.is_moving());
        add(&mut tally, 0, &table(2), &[(0, 20, false), (1, 100, true)]);
        let first = tally.sums();
        assert_eq!((first.copies, first.done, first.keys, first.bytes_per_second), (2, 1, 120, None));
        add(&mut tally, 2, &table(1), &[(0, 60, false)]);
        let sums = tally.pairs()[&(NodeId(1), NodeId(2))];
        assert_eq!((sums.copies, sums.done, sums.keys, sums.progress_percent()), (2, 1, 160, 80));
        assert_eq!((sums.bytes_per_second, sums.seconds_left), (Some(200), Some(2)));
        add(&mut tally, 4, &table(0), &[]);
        assert_eq!((tally.sums().done, tally.sums().keys, tally.is_moving()), (2, 200, false));
        assert_eq!(tally.sums().bytes, 2000);
        assert_eq!(tally.sums().seconds_left, Some(0));
    }

    #[test]
    fn what_is_left_is_reckoned_by_the_rate_of_now() {
        // The rate grows by a quarter every two seconds, then levels off.
        let (mut tally, mut rate, mut came, mut second) = (Tally::default(), 10.0, 0.0, 0);
        let mut said = Vec::new();
        while came < 1000.0 {
            let row = TransferStatus {
                sector: SectorId(0),
                to: NodeId(2),
                keys: came as u64,
                keys_total: 1000,
                bytes: 0,
                done: false,
            };
            tally.add(Instant(second * 1_000_000), &table(1), [(NodeId(1), &[row][..])]);
            if (250.0..500.0).contains(&came) {
                said.push((second, tally.sums().seconds_left.unwrap()));
            }
            came += rate;
            rate *= if second < 10 { 1.25_f64.sqrt() } else { 1.0 };
            second += 1;
        }
        assert!(!said.is_empty());
        assert!(
            said.iter().all(|&(at, left)| left.abs_diff(second - at) * 5 <= second - at),
            "{said:?}, {second}"
        );
    }

    #[test]
    fn a_copy_with_two_sources_is_one_move_and_arrives_with_the_second() {
        let mut tally = Tally::default();
        let row = |done| {
            [TransferStatus { sector: SectorId(0), to: NodeId(2), keys: 0, keys_total: 0, bytes: 0, done }]
        };
        for (is_done, moves) in [(false, (0, 1)), (true, (1, 1))] {
            tally.add(Instant(0), &table(1), [(NodeId(1), &row(true)[..]), (NodeId(3), &row(is_done)[..])]);
            assert_eq!((tally.moves(), tally.sums().copies), (moves, 2));
        }
    }

    #[test]
    fn what_was_called_off_has_not_arrived() {
        let mut tally = Tally::default();
        add(&mut tally, 0, &table(2), &[(0, 20, false), (1, 50, false)]);
        let mut settled = table(0);
        settled.sectors[1].slots = vec![Slot::Settled(NodeId(1))];
        add(&mut tally, 0, &settled, &[]);
        assert_eq!((tally.sums().copies, tally.sums().done, tally.sums().keys), (1, 1, 100));
    }

    #[test]
    fn a_giver_that_says_nothing_is_waited_for_as_the_table_has_it() {
        let mut tally = Tally::default();
        tally.add(Instant(0), &table(2), []);
        assert!(tally.is_moving() && tally.waits_for(NodeId(1)) && !tally.waits_for(NodeId(2)));
        assert_eq!((tally.sums().copies, tally.sums().done, tally.sums().progress_percent()), (2, 0, 0));
    }
}

//! Swarm testing: each seed draws its own node and workload settings, which finds bugs that fixed settings hide.

use gtstore_engine::testing::Rng;
use gtstore_manager::limits::REPLICAS_DEFAULT;
use gtstore_protocol::mutant::Planted;
use gtstore_protocol::ring::{Conflict, Durability, KeyspaceSettings};

/// The options of the servers that start from now on.
#[derive(Clone, Copy, Debug)]
pub(super) struct Setup {
    /// Replicas of each key.
    pub(super) n: u8,
    pub(super) sectors: u16,
    /// Enables automatic eviction.
    pub(super) evict_after_ms: Option<u64>,
    pub(super) tuning: Tuning,
    pub(super) planted: Planted,
}

impl Default for Setup {
    fn default() -> Self {
        Self {
            n: REPLICAS_DEFAULT,
            sectors: 16,
            evict_after_ms: None,
            tuning: Tuning::SMALL,
            planted: Planted::NONE,
        }
    }
}

/// The nodes' size limits and maintenance intervals.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Tuning {
    /// Size of the value cache.
    pub(super) cache_bytes: usize,
    /// Size of the pages of collections.
    pub(super) page_bytes: usize,
    pub(super) segment_bytes: u64,
    pub(super) scrub_bytes_per_second: u64,
    pub(super) hint_bytes_max: u64,
    pub(super) reap_after_ms: u64,
    pub(super) drop_every_ms: u64,
}

impl Tuning {
    /// Small limits, which little data reaches.
    pub(super) const SMALL: Tuning = Tuning {
        cache_bytes: 64 << 10,
        page_bytes: 16,
        segment_bytes: 16 << 10,
        scrub_bytes_per_second: 100_000,
        hint_bytes_max: 4 << 10,
        reap_after_ms: 3000,
        drop_every_ms: 1000,
    };

    /// [`SMALL`](Self::SMALL) for half of the seeds, otherwise random.
    pub(super) fn draw(rng: &mut Rng) -> Self {
        if rng.once_in(2) {
            return Self::SMALL;
        }
        Self {
            cache_bytes: one_of(rng, &[0, 2 << 10, 16 << 10, 1 << 20]),
            segment_bytes: one_of(rng, &[2 << 10, 8 << 10, 32 << 10, 1 << 20]),
            scrub_bytes_per_second: one_of(rng, &[0, 10_000, 1_000_000]),
            hint_bytes_max: one_of(rng, &[0, 1 << 10, 16 << 10, 1 << 20]),
            reap_after_ms: rng.range(500, 10_000),
            drop_every_ms: rng.range(1000, 30_000),
            ..Self::SMALL
        }
    }
}

/// The mix of client calls.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Mix {
    /// Gets and deletes per thousand calls. The rest are puts.
    pub(super) gets_per_mille: u64,
    pub(super) deletes_per_mille: u64,
    /// Writes per thousand that carry a context.
    pub(super) contexts_per_mille: u64,
    /// Contexts per thousand that come from another cluster.
    pub(super) foreign_per_mille: u64,
    /// Calls per thousand that go to the first key.
    pub(super) hot_per_mille: u64,
    /// Puts per thousand that have a TTL.
    pub(super) fleeting_per_mille: u64,
    /// The range of TTLs, in milliseconds.
    pub(super) ttl_ms: (u64, u64),
    /// If set, clients call at the same instants, this many microseconds apart, and in one keyspace at a time. Their
    /// calls then form batches.
    pub(super) beat_us: Option<u64>,
}

impl Mix {
    pub(super) fn draw(rng: &mut Rng) -> Self {
        Self {
            gets_per_mille: rng.range(250, 550),
            deletes_per_mille: one_of(rng, &[20, 100, 100, 250]),
            contexts_per_mille: one_of(rng, &[0, 400, 650, 650, 950]),
            foreign_per_mille: 0,
            hot_per_mille: one_of(rng, &[0, 0, 300, 700]),
            fleeting_per_mille: one_of(rng, &[0, 0, 50, 400]),
            ttl_ms: one_of(rng, &[(50, 1000), (500, 8000)]),
            beat_us: None,
        }
    }
}

/// A keyspace of the run.
#[derive(Clone, Debug)]
pub(super) struct Space {
    pub(super) name: String,
    pub(super) settings: KeyspaceSettings,
    /// Whether the keyspace's requests count only owners toward their quorums.
    pub(super) strict: bool,
}

impl Space {
    /// Whether every read quorum of owners overlaps every write quorum of owners.
    pub(super) fn quorums_meet(&self) -> bool {
        self.settings.r + self.settings.w > self.settings.n
    }

    /// Whether any two write quorums overlap.
    pub(super) fn writes_meet(&self) -> bool {
        2 * self.settings.w > self.settings.n
    }

    pub(super) fn is_lww(&self) -> bool {
        self.settings.conflict == Conflict::Lww
    }
}

/// Draws the keyspaces: `default`, one with siblings, one with random overlapping quorums, one with R = W = 1, and in
/// some seeds ones of `os` and `memory` durability.
pub(super) fn draw_spaces(rng: &mut Rng, n: u8) -> Vec<Space> {
    let space = |name: &str, settings, strict| Space { name: name.to_owned(), settings, strict };
    let (carts, drawn) = (rng.once_in(2), rng.once_in(2));
    let majority = KeyspaceSettings::majority(n);
    let strict = overlapping(rng, n);
    let conflict = draw_conflict(rng);
    let loose = KeyspaceSettings { r: 1, w: 1, conflict, ..majority };
    let mut spaces = vec![
        space("default", majority, false),
        space("carts", KeyspaceSettings { conflict: Conflict::Siblings, ..majority }, carts),
        space("drawn", strict, drawn),
        space("loose", loose, false),
    ];
    for (name, durability) in [("unsynced", Durability::Os), ("fleeting", Durability::Memory)] {
        if rng.once_in(3) {
            let conflict = draw_conflict(rng);
            let settings = KeyspaceSettings { conflict, durability, ..overlapping(rng, n) };
            spaces.push(space(name, settings, rng.once_in(2)));
        }
    }
    spaces
}

/// In some seeds, gives one keyspace fewer replicas than the cluster's N, so that only some of a sector's owners hold
/// its keys. It keeps at least two, because one copy may be lost.
pub(super) fn thin_out(spaces: &mut [Space], rng: &mut Rng, n: u8) {
    let Some(space) = spaces.iter_mut().find(|space| space.name == "drawn") else { return };
    if n > 2 && rng.once_in(3) {
        let fewer = u8::try_from(rng.range(2, u64::from(n) - 1)).unwrap_or(2);
        space.settings = KeyspaceSettings { conflict: space.settings.conflict, ..overlapping(rng, fewer) };
    }
}

/// Draws a zone for each node. Most seeds have none. In the others, zones may be uneven and some nodes lack one.
pub(super) fn draw_zones(rng: &mut Rng, nodes: usize) -> Vec<String> {
    let zones = if rng.once_in(4) { rng.range(2, 4) } else { 0 };
    let mut draw = |_| match zones {
        0 => String::new(),
        _ if rng.once_in(8) => String::new(),
        _ => format!("zone{}", rng.below(zones)),
    };
    (0..nodes).map(&mut draw).collect()
}

/// Random quorums with R + W = N + 1.
fn overlapping(rng: &mut Rng, n: u8) -> KeyspaceSettings {
    let w = u8::try_from(rng.range(1, u64::from(n))).unwrap_or(1);
    KeyspaceSettings { w, r: n + 1 - w, ..KeyspaceSettings::majority(n) }
}

fn draw_conflict(rng: &mut Rng) -> Conflict {
    if rng.once_in(2) { Conflict::Lww } else { Conflict::Siblings }
}

pub(super) fn one_of<T: Copy, const N: usize>(rng: &mut Rng, list: &[T; N]) -> T {
    list[rng.index(N)]
}

//! A node's part in backups (`docs/design/backup.md`). The command line drives them, without messages between nodes.
//!
//! ```text
//! Hold --> held --Mark--> marked --Check--> checked --Release, Read, Read, ...--> End, or nobody reads for long
//! ```
//! This file owns the cut, and [`pages`] the reads. Only the time of the last backup is stored.

mod pages;

use crate::base::Requester;
use crate::env::Env;
use crate::io::Output;
use crate::limits::{BACKUP_IDLE_MS, UNCHECKED_CUT_MS};
use crate::pending::{Event, RowId};
use gtstore_engine::{FileName, Storage};
use gtstore_protocol::limits::backup::{BACKUPS_MAX, CUT_KEPT_MS, HOLD_MS_MAX};
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::text::human_span;
use gtstore_protocol::types::{Instant, KeyspaceId, SectorId, Shard, WallMs};
use gtstore_protocol::wire::activity::RunningBackup;
use gtstore_protocol::wire::backup::{BackupRefusal, BackupReply, BackupRequest, CutId, Keys, ShardCopy};
use gtstore_protocol::wire::field::{decode, encode};
use pages::{Pages, Read};
use std::collections::{BTreeMap, BTreeSet};

/// The backups that this node takes part in.
#[derive(Debug, Default)]
pub struct Backups {
    cuts: BTreeMap<CutId, Cut>,
    /// The `Hold` requests that are answered once no strong request is in flight.
    holding: Vec<Requester>,
    pages: Pages,
    /// The time of the last whole backup.
    last: Option<WallMs>,
}

#[derive(Debug)]
struct Cut {
    stage: Stage,
    held_until: Instant,
    asked_at: Instant,
    began: Instant,
    /// The furthest shard that the backup has read.
    reached: Shard,
}

#[derive(Debug)]
enum Stage {
    Held,
    /// The strong shards' copies when the snapshot was marked, and how many multi-key proposals had arrived by then.
    Marked(Vec<ShardCopy>, u64),
    Checked,
}

impl Backups {
    /// Reads the time of the last backup. It only informs, so a file that cannot be read counts as missing.
    pub fn open(storage: &mut impl Storage) -> Self {
        let last = storage.read(FileName::LastBackup).ok().flatten().and_then(|bytes| decode(bytes).ok());
        Self { last, ..Self::default() }
    }

    /// Takes a request, and replies now or later.
    pub fn on_request(&mut self, requester: Requester, request: BackupRequest, env: &mut Env) {
        let now = env.now();
        let answer = match request {
            BackupRequest::Greet => Ok(BackupReply::Time(time(env))),
            BackupRequest::Hold { .. } if self.holding.len() >= BACKUPS_MAX || !self.make_room(env) => {
                Err(BackupRefusal::TooMany)
            }
            BackupRequest::Hold { cut, ms } => {
                let held_until = now.after_ms(ms.min(HOLD_MS_MAX).into());
                let (stage, reached) = (Stage::Held, Shard::default());
                self.cuts.entry(cut).or_insert(Cut { stage, held_until, asked_at: now, began: now, reached });
                self.holding.push(requester);
                return self.follow_holds(env);
            }
            BackupRequest::Mark { cut } => self.mark(cut, env),
            BackupRequest::Check { cut } => self.check(cut, env),
            BackupRequest::Release { cut } => {
                self.cuts.entry(cut).and_modify(|cut| cut.held_until = Instant(0));
                self.follow_holds(env);
                Ok(BackupReply::Done)
            }
            BackupRequest::Read { cut, place, keys } => {
                if let Some(cut) = self.cuts.get_mut(&cut) {
                    cut.asked_at = now;
                    if matches!(keys, Keys::After(_)) {
                        cut.reached = cut.reached.max(place.shard());
                    }
                }
                return self.pages.add(Read { requester, cut, place, keys }, env);
            }
            BackupRequest::End { cut, taken } => {
                let is_checked = self.cuts.get(&cut).is_some_and(|cut| matches!(cut.stage, Stage::Checked));
                self.end(cut, env);
                if let Some(taken) = taken.filter(|_| is_checked).map(|taken| taken.min(time(env))) {
                    self.last = Some(taken);
                    env.replica.replace_file(FileName::LastBackup, encode(&taken), &mut env.base);
                }
                Ok(BackupReply::Done)
            }
        };
        reply(requester, answer, env);
    }

    /// Ends a turn. Answers the backups' requests to pause strong writes, once none is in flight or the pause has run
    /// out, and serves their reads.
    pub fn end_turn(&mut self, is_quiet: impl FnOnce() -> bool, env: &mut Env) {
        if !self.holding.is_empty() && (!env.base.is_held() || is_quiet()) {
            self.holding.drain(..).for_each(|requester| reply(requester, Ok(BackupReply::Done), env));
        }
        self.pages.serve(env);
    }

    /// Notes that a client or a peer has been served, so that backups' reads yield for a while.
    #[inline]
    pub fn note_traffic(&mut self) {
        self.pages.has_rivals = true;
    }

    /// Handles the values that the disk has read for a page.
    pub fn on(&mut self, id: RowId, event: Event, env: &mut Env) {
        if let Event::Loaded(loaded) = event {
            self.pages.on_loaded(id, loaded.ok(), env);
        }
    }

    /// Ends the snapshots whose backups have sent no request for too long. That needs no timer of its own, because the
    /// node already wakes up for its periodic reports to the manager.
    pub fn tick(&mut self, env: &mut Env) {
        let is_abandoned = |cut: &Cut| {
            let kept_ms = if matches!(cut.stage, Stage::Checked) { CUT_KEPT_MS } else { UNCHECKED_CUT_MS };
            env.now() >= cut.asked_at.after_ms(kept_ms) && !env.is_planted(Mutant::PinForEver)
        };
        let abandoned: Vec<CutId> =
            self.cuts.iter().filter(|(_, cut)| is_abandoned(cut)).map(|(&id, _)| id).collect();
        abandoned.into_iter().for_each(|id| self.end(id, env));
    }

    pub(super) fn wake(&self) -> Option<Instant> {
        self.pages.wake()
    }

    /// The age of the last whole backup in milliseconds.
    pub fn age_ms(&self, env: &Env) -> Option<u64> {
        self.last.map(|last| time(env).0.saturating_sub(last.0))
    }

    /// The backups whose snapshot has been taken and verified.
    pub fn running(&self, env: &Env) -> Vec<RunningBackup> {
        let Some(table) = env.table() else { return Vec::new() };
        let checked = self.cuts.iter().filter(|(_, cut)| matches!(cut.stage, Stage::Checked));
        let running =
            checked.map(|(&cut, &Cut { began, asked_at, reached: (keyspace, sector), .. })| RunningBackup {
                cut,
                age_ms: env.now().micros_since(began) / 1000,
                idle_ms: env.now().micros_since(asked_at) / 1000,
                shards_done: (table.keyspaces.range(..keyspace).count() * table.sectors.len()) as u32
                    + u32::from(sector.0),
                shards: (table.keyspaces.len() * table.sectors.len()) as u32,
            });
        running.collect()
    }

    /// The message for an erasure that is held up by a stalled backup which pins the log, if there is one.
    pub fn obstacle(&self, env: &Env) -> Option<String> {
        let idle_ms = self.cuts.values().map(|cut| env.now().micros_since(cut.asked_at) / 1000).min()?;
        (idle_ms >= BACKUP_IDLE_MS && env.replica.engine.is_pinned()).then(|| {
            let left = human_span(CUT_KEPT_MS.saturating_sub(idle_ms).div_ceil(1000));
            format!("a stalled backup pins its log; let that finish, or wait {left}")
        })
    }

    /// Whether another backup can take a snapshot. If the cap is reached, one that is not being read is ended to make
    /// room.
    fn make_room(&mut self, env: &mut Env) -> bool {
        let idlest = self.cuts.iter().map(|(&id, cut)| (cut.asked_at, id)).min();
        if let Some((asked_at, id)) = idlest.filter(|_| self.cuts.len() >= BACKUPS_MAX)
            && env.now() >= asked_at.after_ms(UNCHECKED_CUT_MS)
        {
            self.end(id, env);
        }
        self.cuts.len() < BACKUPS_MAX
    }

    fn mark(&mut self, id: CutId, env: &mut Env) -> Result<BackupReply, BackupRefusal> {
        let cut = self.cuts.get_mut(&id).filter(|cut| matches!(cut.stage, Stage::Held));
        cut.ok_or(BackupRefusal::Unpinned)?.stage = Stage::Marked(copies(env), env.replica.frames.arrivals);
        env.replica.engine.pin(id);
        Ok(BackupReply::Done)
    }

    fn check(&mut self, id: CutId, env: &mut Env) -> Result<BackupReply, BackupRefusal> {
        let cut = self.cuts.get_mut(&id).ok_or(BackupRefusal::Unpinned)?;
        let Stage::Marked(mut marked, frames) = std::mem::replace(&mut cut.stage, Stage::Checked) else {
            self.end(id, env);
            return Err(BackupRefusal::Unpinned);
        };
        if !env.is_planted(Mutant::TrustHold) {
            // A multi-key proposal may have been chosen, applied by other owners and dropped here, all since the
            // snapshot was marked.
            let had_frame = frames != env.replica.frames.arrivals;
            marked.retain(|copy| env.base.view.is_current(copy.place));
            for copy in &mut marked {
                copy.root.take_if(|&mut root| had_frame || Some(root) != root_of(copy.place.shard(), env));
            }
        }
        Ok(BackupReply::Unchanged(marked))
    }

    fn end(&mut self, id: CutId, env: &mut Env) {
        self.cuts.remove(&id);
        env.replica.engine.unpin(id);
        self.follow_holds(env);
    }

    fn follow_holds(&self, env: &mut Env) {
        env.base.held_until = self.cuts.values().map(|cut| cut.held_until).max().unwrap_or_default();
    }
}

/// Describes this node's copy of each strong shard by its Merkle root. The root is left out if the shard has a
/// multi-key proposal that may have been chosen but is not applied yet, since the copy may then lack committed writes.
fn copies(env: &Env) -> Vec<ShardCopy> {
    let (view, frames) = (&env.base.view, &env.replica.frames);
    let mut unmerged: BTreeSet<Shard> = frames.unmerged_shards().collect();
    if env.is_planted(Mutant::CutWithoutFrames) {
        unmerged.clear();
    }
    let owned = view.shards((KeyspaceId::FIRST_STRONG, SectorId(0))).filter(|&shard| view.owns(shard));
    let copy = |shard| ShardCopy {
        place: view.place(shard),
        root: root_of(shard, env).filter(|_| !unmerged.contains(&shard)),
    };
    owned.map(copy).collect()
}

/// The Merkle root of this node's copy of a strong shard; none if the copy is incomplete or may not vote.
fn root_of(shard: Shard, env: &Env) -> Option<u64> {
    let votes = !env.replica.withholds(shard) && !env.replica.engine.votes(shard).is_learner;
    votes.then(|| env.replica.engine.tree_root(shard))
}

fn time(env: &Env) -> WallMs {
    env.cluster_time().map_or(env.base.now.wall, |time| time.earliest)
}

fn reply(Requester { conn, request }: Requester, answer: Result<BackupReply, BackupRefusal>, env: &mut Env) {
    env.base.out.push(Output::Backup { conn, request, message: answer.unwrap_or_else(BackupReply::Refused) });
}

//! A node's part in erasures (`docs/design/erasure.md`). `client::erasure` drives them, without messages between nodes.
//!
//! ```text
//! selected --> searching --> searched --found nothing, and nothing came since--> rewriting --> rewritten
//!                  ^-- a new round --'
//! ```
//! From its first request to its last, an erasure watches all keys that reach the log. So a search that has found
//! nothing stays true until a write says otherwise, and all records of the keys lie before the position of the purge.
//!
//! Nothing here is stored. After a restart the driver sees another mark, and begins again.

mod search;
mod selection;

use super::deleted::undropped;
use crate::env::Env;
use crate::limits::{ABANDONED_MS, ERASURES_MAX, LOOK_EVERY_MS};
use gtstore_engine::{PurgeObstacle, Tapped};
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::types::{Instant, WallMs};
use gtstore_protocol::wire::client::erasure::{Ask, Part, Reply, Request, State};
use search::Search;
use selection::Selection;
use std::collections::VecDeque;

/// The erasures that this node takes part in.
#[derive(Debug, Default)]
pub struct Erasures {
    /// The erasures. The one that has searched most recently is at the back.
    jobs: VecDeque<Job>,
    look_at: Instant,
    /// The last version number that was given to an erasure's `mark`.
    marks: u64,
    /// Directories beside the log that hold another node's files.
    pub foreign: Vec<String>,
}

/// One erasure.
#[derive(Debug)]
struct Job {
    id: u128,
    selection: Selection,
    /// A version number that changes with every write of a selected key, by which the driver notices such writes.
    mark: u64,
    asked_at: Instant,
    search: Search,
    rewrite: Option<Rewrite>,
}

#[derive(Clone, Copy, Debug)]
struct Rewrite {
    /// No log record from this position on has a selected key.
    position: u64,
    finished: Option<WallMs>,
}

impl Erasures {
    /// Answers the driver. A rewrite waits for all backups, and `backup` describes one that is not running.
    pub fn answer(&mut self, request: Request, backup: Option<String>, env: &mut Env) -> Reply {
        self.follow_writes(env);
        let Request { id, ask } = request;
        let (state, obstacle) = match ask {
            Ask::Select(part) => self.select(id, part, env),
            Ask::Search { parts, round, page, records_until } => match self.job(id, env) {
                Some(job) if job.selection.parts() == parts => {
                    if round > job.search.round {
                        (job.search, job.rewrite) = (Search::new(round, page, records_until), None);
                    }
                    (job.search.state(page), None)
                }
                job => (State::Selected(job.map_or(0, |job| job.selection.parts())), None),
            },
            Ask::Rewrite { round } => {
                self.job(id, env).map_or((State::Selected(0), None), |job| job.rewrite(round, env))
            }
            Ask::End => {
                self.jobs.retain(|job| job.id != id);
                (State::Selected(0), None)
            }
        };
        self.direct_engine(env);
        let backup = backup.filter(|_| matches!(state, State::Rewriting(_)));
        let mark = self.jobs.iter().find(|job| job.id == id).map_or(0, |job| job.mark);
        Reply {
            node: env.me(),
            epoch: env.base.view.epoch(),
            mark: (env.replica.identity.incarnation, mark),
            obstacle: obstacle.or_else(|| self.foreign_obstacle()).or(backup),
            state,
        }
    }

    /// Takes the next slice of one search, if it is time, and forgets abandoned erasures.
    pub fn tick(&mut self, env: &mut Env) {
        let now = env.now();
        if self.jobs.is_empty() || now < self.look_at {
            return;
        }
        self.look_at = now.after_ms(LOOK_EVERY_MS);
        self.jobs.retain(|job| now < job.asked_at.after_ms(ABANDONED_MS));
        self.direct_engine(env);
        let next = self.jobs.iter().position(|job| job.search.can_go_on());
        if let Some(mut job) = next.and_then(|at| self.jobs.remove(at)) {
            job.search.go_on(&job.selection, env);
            self.jobs.push_back(job);
        }
    }

    /// Checks the keys that have reached the log against each erasure. Call in every turn.
    pub fn follow_writes(&mut self, env: &mut Env) {
        if self.jobs.is_empty() {
            return;
        }
        let (end, trusts_order) = (env.replica.engine.log_end(), env.is_planted(Mutant::PurgeAnyOrder));
        for Tapped { shard, key, stamp } in env.replica.engine.take_tapped() {
            for job in &mut self.jobs {
                match (job.selection.has(shard, &key), stamp) {
                    (true, Some(_)) => {
                        self.marks += 1;
                        (job.mark, job.search.is_disturbed, job.rewrite) = (self.marks, true, None);
                    }
                    // Salvage, or a compaction that began earlier, has copied the key's removal record to the end of
                    // the log. That record contains the key, so the purge must reach further.
                    (true, None) if job.rewrite.is_some() && !trusts_order => {
                        job.rewrite = Some(Rewrite { position: end, finished: None });
                    }
                    (false, Some(stamp)) if job.search.awaits_record(shard, &key, stamp) => {
                        (job.search.is_disturbed, job.rewrite) = (true, None);
                    }
                    (true | false, _) => {}
                }
            }
        }
        self.direct_engine(env);
    }

    /// Whether an erasure may be waiting for the tombstones of eventual keys to be reaped.
    pub fn awaits_reaping(&self) -> bool {
        self.jobs.iter().any(|job| !job.selection.keyspace.is_strong() && job.rewrite.is_none())
    }

    /// When a search is to take its next step. Forgetting abandoned erasures needs no timer, because the node already
    /// wakes up for its periodic reports to the manager.
    pub(super) fn wake(&self) -> Option<Instant> {
        self.jobs.iter().any(|job| job.search.can_go_on()).then_some(self.look_at)
    }

    fn select(&mut self, id: u128, part: Part, env: &Env) -> (State, Option<String>) {
        let named = env.table().and_then(|table| Some((table, table.keyspace(&part.keyspace)?.0)));
        let Some((table, _)) = named.filter(|&(_, named)| named == part.keyspace_id) else {
            let text =
                format!("its table lacks the keyspace {:?}; see `gtstore keyspace list`", part.keyspace);
            return (State::Selected(0), Some(text));
        };
        if part.index == 0 && self.job(id, env).is_none() {
            if self.jobs.len() >= ERASURES_MAX {
                return (State::Busy, None);
            }
            self.marks += 1;
            let (selection, search) = (Selection::new(part.keyspace_id, undropped(env)), Search::default());
            self.jobs.push_back(Job {
                id,
                selection,
                mark: self.marks,
                asked_at: env.now(),
                search,
                rewrite: None,
            });
        }
        let Some(job) = self.job(id, env) else { return (State::Selected(0), None) };
        // Further keys are accepted only before the first search, which would not have covered them.
        let is_next = part.index == job.selection.parts() && job.search.round == 0;
        let refusal = is_next.then(|| job.selection.add(part, table).err()).flatten();
        (State::Selected(job.selection.parts()), refusal.map(str::to_owned))
    }

    /// The erasure with this id. Looking it up keeps it from counting as abandoned.
    fn job(&mut self, id: u128, env: &Env) -> Option<&mut Job> {
        let job = self.jobs.iter_mut().find(|job| job.id == id)?;
        job.asked_at = env.now();
        Some(job)
    }

    /// Tells the engine how far to purge the log, and whether to report written keys. One purge serves all erasures.
    fn direct_engine(&self, env: &mut Env) {
        let positions = self.jobs.iter().filter_map(|job| job.rewrite).map(|rewrite| rewrite.position);
        env.replica.engine.purge_before(positions.max().unwrap_or(0));
        env.replica.engine.set_tap(!self.jobs.is_empty());
    }

    fn foreign_obstacle(&self) -> Option<String> {
        (!self.foreign.is_empty()).then(|| {
            format!(
                "its data directory has a copy of another node's files; remove {}",
                self.foreign.join(", ")
            )
        })
    }
}

impl Job {
    fn rewrite(&mut self, round: u32, env: &Env) -> (State, Option<String>) {
        if round != self.search.round || !self.search.is_clean() {
            return (State::Disturbed, None);
        }
        let engine = &env.replica.engine;
        let Rewrite { position, finished } = self.rewrite.get_or_insert_with(|| {
            log::info!("an erasure rewrites the log before position {}", engine.log_end());
            Rewrite { position: engine.log_end(), finished: None }
        });
        match engine.unpurged_bytes(*position).filter(|_| finished.is_none()) {
            Some(bytes) => (State::Rewriting(bytes), engine.purge_obstacle(*position).map(explain)),
            None => (
                State::Rewritten { position: *position, at: *finished.get_or_insert(env.base.now.wall) },
                None,
            ),
        }
    }
}

fn explain(obstacle: PurgeObstacle) -> String {
    match obstacle {
        PurgeObstacle::Quarantine => {
            "it keeps its old segments until its damaged shards are rebuilt; see `gtstore health`".to_owned()
        }
        PurgeObstacle::Damaged(file) => {
            format!(
                "{} is damaged, and stays until its values are repaired; see `gtstore health`",
                file.to_text()
            )
        }
        PurgeObstacle::NoRoom => "its disk has no room to rewrite a segment; free some space".to_owned(),
    }
}

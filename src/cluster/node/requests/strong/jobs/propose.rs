//! Turns the drafts of [flights](super::flight) into proposals, and advances each flight when it is decided.

use super::cell::State;
use super::flight::{Flight, Kind, Notice};
use super::ids::{FlightId, JobId};
use super::leader::Leader;
use crate::env::Env;
use crate::limits::ROOMLESS_MS;
use crate::requests::strong::consensus::count::{Decision, Proposer};
use crate::requests::strong::consensus::dead::first_due;
use crate::requests::strong::redis::waste::Noted;
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::types::{KeyspaceId, SectorId, WallMs};
use gtstore_protocol::wire::peer::{Entry, Frame, FrameWriter, Motion, Proposal};
use gtstore_values::events::Event;
use gtstore_values::register::Rules;
use std::sync::Arc;

impl Leader {
    /// Proposes all that this turn's jobs have collected, and sends what is due. No term has begun since those jobs
    /// ran.
    pub fn propose_drafts(&mut self, rules: &Rules, env: &mut Env) {
        for id in std::mem::take(&mut self.flights.drafts) {
            let Flight { kind, keyspace, is_traced, ref mut sectors, .. } = self.flights[id];
            let shards =
                self.leads.all_led(keyspace, &mut std::mem::take(sectors), kind != Kind::Confirm, env);
            let motion = match kind {
                Kind::Confirm | Kind::Merge => Motion::Confirm,
                Kind::Accept => Motion::Accept(self.encode(id, rules, env)),
                Kind::Hold => {
                    let frame = self.encode(id, rules, env);
                    self.flights[id].frame = frame.id();
                    self.rounds.frames.begin(keyspace, frame.id(), &shards);
                    Motion::Hold(frame)
                }
            };
            self.rounds.propose(
                Proposal { keyspace, shards, motion },
                Some(Proposer::Flight { id, is_traced }),
                env,
            );
        }
        self.leads.renew_leases(&mut self.rounds, env);
        self.rounds.seal(env);
    }

    /// Applies the decision on a proposal, frees its keys, and returns its jobs. If an atomic multi-key proposal was
    /// chosen, the owners are next asked to apply it.
    pub fn land(&mut self, id: FlightId, decision: &Decision, env: &mut Env) -> Vec<JobId> {
        self.takeovers.ready.append(&mut self.takeovers.deferred);
        if !decision.is_carried() {
            self.note_roomless(decision, env);
        } else if self.flights[id].kind != Kind::Confirm {
            env.miss_bypassed_peers();
        }
        if !self.flights[id].notices.is_empty() {
            self.pass_notices(id, decision, env);
        }
        let Flight { kind, keyspace, frame, ref mut cells, ref mut jobs, .. } = self.flights[id];
        let jobs = std::mem::take(jobs);
        let wakes = kind == Kind::Hold || !env.is_planted(Mutant::WakeOnlyByFrames);
        for cell in std::mem::take(cells) {
            if wakes {
                self.waiters.note_change(&self.cells[cell].key);
            }
            self.cells.release(cell);
        }
        let release = Proposal { keyspace, shards: Arc::default(), motion: Motion::Release(frame) };
        match kind {
            Kind::Hold if decision.is_carried() => {
                self.flights[id].kind = Kind::Merge;
                self.rounds.frames.choose(keyspace, frame);
                let merge =
                    Proposal { keyspace, shards: Arc::clone(&decision.shards), motion: Motion::Merge(frame) };
                self.rounds.propose(merge, Some(Proposer::Flight { id, is_traced: false }), env);
                if env.is_planted(Mutant::ReleaseUnmerged) {
                    self.rounds.broadcast(release, frame.sector, env);
                }
                return jobs;
            }
            Kind::Hold if !decision.lacking.is_empty() => self.withdraw(id, env),
            Kind::Merge if decision.is_carried() => self.rounds.broadcast(release, frame.sector, env),
            Kind::Confirm | Kind::Accept | Kind::Hold | Kind::Merge => {}
        }
        if matches!(kind, Kind::Hold | Kind::Merge) {
            self.rounds.frames.end(keyspace, frame);
        }
        let Flight { dues, waste, .. } = self.flights.all.remove(id);
        self.remind_sweep(keyspace, &dues, env);
        for (sector, noted) in waste.into_iter().filter(|_| !env.base.view.is_deleted(keyspace)) {
            self.leads.of((keyspace, sector), env).dead.waste.note(noted, env.cluster_now());
            env.replica.voter.voted_in.insert(keyspace);
        }
        jobs
    }

    /// Drops this node's copy of its frame, which the other owners have had no room for. The next term would have to
    /// finish the frame first, and could not. Nobody was answered from it, so it is as if this node had never voted.
    #[cold]
    fn withdraw(&mut self, id: FlightId, env: &mut Env) {
        let Flight { keyspace, frame, bytes, .. } = self.flights[id];
        if !env.is_planted(Mutant::KeepRefusedFrame) {
            env.replica.drop_frame(keyspace, frame);
        }
        if bytes as u64 > env.replica.engine.reserve().small_bytes() {
            self.flights.refused = Some((bytes, env.now().after_ms(ROOMLESS_MS)));
        }
    }

    /// Tells the sweep when the registers of a held frame are due. A walk that began while the frame was held has not
    /// seen them, and has reset the shard's due time. The sweep may even have stopped visiting the keyspace since.
    fn remind_sweep(&mut self, keyspace: KeyspaceId, dues: &[(SectorId, u32, WallMs)], env: &mut Env) {
        if dues.is_empty() || env.base.view.is_deleted(keyspace) || env.is_planted(Mutant::WalkPastFrame) {
            return;
        }
        for &(sector, tag, due) in dues {
            self.leads.of((keyspace, sector), env).dead.note_due(tag, due, env);
        }
        env.replica.voter.voted_in.insert(keyspace);
    }

    /// Announces the messages and keyspace notifications of the changes that are now committed. A change that has
    /// failed may still be chosen in a later term, without its notifications, so their subscribers are closed.
    fn pass_notices(&mut self, id: FlightId, decision: &Decision, env: &mut Env) {
        let Flight { kind, keyspace, ref mut notices, .. } = self.flights[id];
        let Some(table) = env.table().cloned() else { return };
        for notice in std::mem::take(notices) {
            let (key, event) = match notice {
                Notice::Event(key, event) => (key, event),
                Notice::Parcel(sender, last) => {
                    if decision.is_carried() {
                        env.announce(sender, last);
                    }
                    continue;
                }
            };
            let is_committed = decision.is_carried()
                || (kind == Kind::Accept && !decision.has_failed_in(table.sector_of(&key)))
                || env.is_planted(Mutant::NotifyUndecided);
            env.traffic.keys.expired += u64::from(is_committed && event == Event::EXPIRED);
            match env.base.classes.sends(event) {
                true if is_committed => env.publish_event(keyspace, key, event),
                true => env.base.has_lost_events = !env.is_planted(Mutant::DropEventsInSilence),
                false => {}
            }
        }
    }

    /// Encodes the keys of a collected proposal, under the latest ballots of their shards.
    fn encode(&mut self, id: FlightId, rules: &Rules, env: &Env) -> Frame {
        let flight = &mut self.flights[id];
        let mut frame = FrameWriter::new(flight.keyspace, env.base.view.epoch(), flight.bytes);
        for &id in &flight.cells {
            let cell = &mut self.cells[id];
            let flying = State::Flying { is_held: flight.kind == Kind::Hold };
            let tag = cell.hashed_key().tag();
            let State::Open(open) = &mut cell.state else { continue };
            let lead = self.leads.of(cell.shard, env);
            let (sector, ballot, key) = (cell.shard.1, lead.led(false).ballot, &cell.key[..]);
            if open.is_changed {
                open.register.drop_receipts(rules.time);
                let (stamp, expiry) = frame.add_with((sector, ballot, key), |out| open.register.seal(out));
                let due = first_due(cell.shard.0, stamp, expiry, env);
                lead.dead.note_due(tag, due, env);
                if flight.kind == Kind::Hold && due < WallMs(u64::MAX) {
                    flight.dues.push((sector, tag, due));
                }
                lead.dead.orphans.written = ballot;
                match Noted::of(key, &open.register) {
                    Some(noted) if flight.kind == Kind::Hold => flight.waste.push((sector, noted)),
                    Some(noted) => lead.dead.waste.note(noted, rules.time.earliest),
                    None => {}
                }
            } else {
                frame.add(Entry { sector, ballot, key, envelope: None });
            }
            cell.state = flying;
        }
        frame.finish()
    }
}

//! Passes each input to the part of the node that handles it. Every kind of message that a node receives has its arm
//! here.

use super::base::Requester;
use super::env::Env;
use super::feed::Asked;
use super::io::{Input, Lane, Output};
use super::peers::{RedisPorts, Told};
use super::pending::{Event, Owner, RowId};
use super::replica::PeerRead;
use super::requests::{ReplyTo, TimeLimits};
use super::upkeep::{compare_lists, compare_roots, shared_sums};
use super::{Node, Stage};
use gtstore_engine::{DiskEvent, Loaded};
use gtstore_protocol::machine::Machine;
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::ring::{Durability, Level};
use gtstore_protocol::types::NodeId;
use gtstore_protocol::wire::client::{ClientReply, ClientRequest, Rejection, Request};
use gtstore_protocol::wire::local::LocalRequest;
use gtstore_protocol::wire::manager::NodeToManager;
use gtstore_protocol::wire::peer::{
    ClusterReply, CompareReply, KeyFilter, PeerReply, PeerRequest, ReapReply, Refusal, TimeLeft, Vote,
};

impl Node {
    pub(super) fn dispatch(&mut self, input: Input) {
        self.note_awaited(&input);
        if is_request_traffic(&input) {
            self.upkeep.backups.note_traffic();
        } else {
            self.requests.seal(&mut self.env);
            self.upkeep.anti_entropy.collect_gaps(&mut self.env);
        }
        let (now, env) = (self.env.now(), &mut self.env);
        match input {
            Input::Opened { .. } if env.is_planted(Mutant::FirstIsFresh) => {}
            Input::Opened { conn, sent_us } => env.traffic.freshness.opened(conn, now, sent_us),
            Input::Requests(frames) => self.on_requests(&frames),
            Input::Client { conn, request, message } => self.on_client(Requester { conn, request }, message),
            Input::Backup { conn, request, message } => {
                self.upkeep.backups.on_request(Requester { conn, request }, message, env);
                self.requests.strong.resume(env);
            }
            Input::Local(request) => self.on_local(request),
            Input::Peer { conn, from, .. }
                if env.peers.callers.is_fenced(from, conn) && !env.is_planted(Mutant::ServeClosedLink) => {}
            Input::Peer { conn, from, request, message } => {
                let requester = Requester { conn, request };
                if let Err(refusal) = self.on_peer(requester, from, message) {
                    self.env.base.reply(requester, refusal);
                }
                self.env.peers.callers.note_call(from, now);
            }
            Input::PeerReply { from, request, message } => self.on_peer_reply(from, request.into(), message),
            Input::LinkUp { peer, lane } => self.on_link_up(peer, lane),
            Input::LinkDown { peer, lane } if env.peers.has_closed(peer, lane) => {}
            Input::LinkDown { peer, lane } => {
                env.peers.set_link(peer, lane, false, now);
                env.peers.schedule.check_soon(now);
                self.lose(peer, lane);
            }
            Input::LinkLoaded { peer, lane, load } => self.on_link_loaded(peer, lane, load),
            Input::ManagerUp => self.on_manager_up(),
            Input::ManagerDown => {
                self.is_manager_up = false;
                self.expire_flushes();
                self.settle_failovers();
            }
            Input::Manager(message) => self.on_manager(message),
            Input::Access(input) => self.tell_access(input),
            Input::Disk(event) => self.on_disk(event),
            Input::Read(done) => {
                if let Some(id) = env.base.disk_waits.on_read(done, &mut env.replica.engine) {
                    self.end_disk_wait(id);
                }
            }
            Input::TurnEnd { is_calm } => self.on_turn_end(is_calm),
            Input::Tick => self.on_tick(),
            Input::Stop => self.on_stop(),
        }
    }

    fn on_client(&mut self, requester: Requester, message: ClientRequest) {
        let error = |text: &str| ClientReply::Error(text.to_owned());
        let message = match Request::at_node(&message) {
            Request::Data(time_left, request) => {
                let (to, deadline) = self.admit(requester, time_left);
                let is_late =
                    self.silences.has_just_lapsed && to.is_port() && request.borrowed().write.is_some();
                let deadline = if is_late { Err(Rejection::Expired) } else { deadline };
                return self.on_request((to, deadline), request);
            }
            Request::Contact => self.contact(),
            Request::Table(known) => self.table_since(known),
            Request::Status => ClientReply::Status(self.cluster_status()),
            Request::Erasure(Ok(request)) => {
                let backup = self.upkeep.backups.obstacle(&self.env);
                self.upkeep.erasures.answer(request, backup, &mut self.env).message()
            }
            Request::Erasure(Err(why)) => error(&format!("the request about an erasure is malformed: {why}")),
            Request::SelfReport { with_condition, with_memory } => {
                let mut report = self.self_report();
                report.memory = report.memory.filter(|_| with_memory);
                report.to_reply(with_condition)
            }
            Request::StorageUse => self.storage_use().into_reply(),
            Request::Supplement => self.supplement().into_reply(),
            Request::Dump { keyspace, prefix, after } => self.dump(keyspace, prefix, after.clone()),
            Request::Transfers => ClientReply::Transfers(self.upkeep.transfers.status()),
            Request::Heat => {
                let (over_ms, sectors) = self.env.traffic.heat.lately(self.env.now());
                ClientReply::Heat { over_ms, sectors }
            }
            Request::Figures(since) => ClientReply::Figures(Box::new(self.statistics(since))),
            Request::Hints => ClientReply::Hints(self.hint_status()),
            Request::Repair { begin, sector } => self.repair(begin, sector),
            Request::Faults(drop_from) => self.faults.inject(self.env.me(), drop_from),
            Request::Dropped => self.faults.status(),
            Request::Process | Request::HttpAddr | Request::Access(_) => {
                error("this node runs outside a server process")
            }
            Request::Cluster(_) | Request::DatabasePlan => {
                error("only the manager changes the membership; name it with --manager")
            }
            Request::CreateKeyspace(..) | Request::EditKeyspace(..) => {
                error("keyspaces are made by the manager; this is a storage node")
            }
        };
        self.env.base.out.push(Output::Reply { conn: requester.conn, request: requester.request, message });
    }

    fn on_local(&mut self, request: LocalRequest) {
        match request {
            LocalRequest::Data(requests) => self.on_local_requests(&requests),
            LocalRequest::Scan(id, scan, filter) => self.requests.begin_scan(id, scan, filter, &mut self.env),
            LocalRequest::Channels(orders) => self.channels.on_orders(orders, &mut self.env),
            LocalRequest::Poll(id, node, poll) => self.feed.ask(id, node, poll, &mut self.env),
            LocalRequest::Wait(notes) => self.requests.strong.send_wait_notes(notes, &mut self.env),
            LocalRequest::Lending(is_lending) => self.winding.is_lending = is_lending,
            LocalRequest::LeasedGets(keys) => self.requests.strong.note_leased_gets(&keys, &mut self.env),
            LocalRequest::GiveUp(ids) => self.requests.give_up(&ids.into_iter().collect()),
            LocalRequest::Keyspace(name, durability, placement) if self.is_manager_up => {
                let placement = (self.env.base.view.level() >= Level::ELEVEN).then_some(placement);
                self.tell_manager(NodeToManager::WantKeyspace { name, durability, placement });
            }
            LocalRequest::Keyspace(..) => {}
            LocalRequest::Failover { request, keyspace, from } => {
                self.begin_failover(request, keyspace, from);
            }
            LocalRequest::Flush { request, keyspace, name } => self.begin_flush(request, keyspace, name),
        }
    }

    fn on_peer(&mut self, requester: Requester, from: NodeId, message: PeerRequest) -> Result<(), Refusal> {
        if matches!(&message, PeerRequest::Confirm(questions) if self.env.deleted_in(questions.keyspace).is_some())
            || matches!(&message, PeerRequest::Store { records, .. } if self.env.is_batch_sealed(records))
        {
            return Err(Refusal::Stale(self.env.base.view.epoch()));
        }
        let now = self.env.now();
        let Env { base, replica, peers, traffic, .. } = &mut self.env;
        let mut deadline_of = |time_left| traffic.freshness.deadline(requester.conn, now, time_left);
        match message {
            PeerRequest::Forward {
                time_left,
                begin_ms,
                keyspace,
                only_recalls,
                relays,
                confirms,
                request,
            } => {
                let deadline = self.requests.renewals.take(requester, time_left.sent_us, now).or_else(|| {
                    deadline_of(TimeLeft { ttl_ms: begin_ms, ..time_left }).and(deadline_of(time_left))
                });
                let (to, deadline) = (ReplyTo::Forwarder(requester), deadline.ok_or(Rejection::Expired));
                let meant = (keyspace, only_recalls);
                if keyspace.is_strong() {
                    self.requests.strong.note_forwarder(from);
                }
                self.requests.begin_forwarded(
                    to,
                    (&request, meant),
                    (relays, confirms),
                    deadline,
                    &mut self.env,
                );
            }
            PeerRequest::Renew { first_sent_us, time_left, begin_ms } => {
                if let Some(begin_by) = deadline_of(TimeLeft { ttl_ms: begin_ms, ..time_left })
                    && let Some(deadline) = deadline_of(time_left)
                {
                    self.requests.strong.renew(requester, deadline);
                    self.requests.renewals.note(
                        requester,
                        first_sent_us,
                        TimeLimits { begin_by, deadline },
                        now,
                    );
                }
            }
            PeerRequest::Store { time_left, fence, owed_to, records } => {
                match (owed_to, deadline_of(time_left)) {
                    // An owner stores a write even after its deadline. The coordinator keeps no hint for this owner, so
                    // a dropped write would be left to anti-entropy, which costs far more.
                    (None, _) => {
                        for (row, name) in replica.store(requester, fence, &records, base)? {
                            self.requests.note_other_attempt(row, name, &mut self.env);
                        }
                    }
                    (Some(owed_to), Some(_)) => {
                        replica.store_hints(requester, fence, &records, owed_to, base)?;
                    }
                    (Some(_), None) => log::debug!("a hint from node {from} came after its deadline"),
                }
            }
            PeerRequest::Confirm(questions) => {
                base.reply(requester, replica.confirm(&questions, |_, _| true, base)?);
            }
            PeerRequest::ConfirmChosen { epoch, questions } => {
                if base.view.is_revised_since(questions.keyspace, epoch) {
                    return Err(Refusal::Stale(base.view.epoch()));
                }
                let strong = &self.requests.strong;
                let reply = replica.confirm(
                    &questions,
                    |key, found| strong.is_chosen(key, found, replica, base),
                    base,
                )?;
                base.reply(requester, reply);
            }
            PeerRequest::Read { time_left, place, key, digest, kept, fence, enforced } => {
                match deadline_of(time_left) {
                    Some(deadline) => {
                        let (from, of_hints) = (requester, kept);
                        let read = PeerRead { from, place, key, digest, of_hints, fence, enforced, deadline };
                        replica.read(read, &Loaded::new(), base);
                    }
                    None => log::debug!("a read from node {from} came after its deadline"),
                }
            }
            PeerRequest::Transfer { role, place, fence, entries } => {
                let is_needed = self.env.is_needed_to_reap(place.shard());
                self.env.replica.store_bulk(
                    requester,
                    (place, fence),
                    &entries,
                    (role, is_needed),
                    &mut self.env.base,
                )?;
            }
            PeerRequest::Propose(proposals) => {
                if proposals.iter().any(|proposal| self.env.is_outdated(from, proposal)) {
                    let refusal = Vote::Refused(Refusal::Stale(self.env.base.view.epoch()));
                    self.env.base.reply(requester, PeerReply::Voted(vec![refusal.into(); proposals.len()]));
                } else {
                    let is_spare = proposals.iter().any(|it| self.env.is_spare_for(it));
                    self.env.replica.vote_all((requester, from), &proposals, is_spare, &mut self.env.base);
                }
            }
            PeerRequest::Frames { keyspace, sectors, known } => {
                base.reply(requester, replica.frames.page(keyspace, &sectors, &known));
            }
            PeerRequest::Tend { shard, stale } => {
                self.requests.strong.tend(from, shard, &stale, &mut self.env);
            }
            PeerRequest::Forget { shard, floor, dead } => replica.forget_dead(shard, floor, &dead, base),
            PeerRequest::RecallLeases { keyspace, terms } => {
                self.requests.strong.on_recall(from, keyspace, terms, &mut self.env);
            }
            PeerRequest::ReleaseLeases { keyspace, terms } => {
                replica.voter.grants.release(from, keyspace, &terms, base);
            }
            PeerRequest::Steps(steps) => self.requests.on_steps(requester.conn, steps, false, &mut self.env),
            PeerRequest::TimedSteps { time_left, steps } => {
                let is_late =
                    deadline_of(time_left).is_none() && !base.is_planted(Mutant::RunLateTransaction);
                self.requests.on_steps(requester.conn, steps, is_late, &mut self.env);
            }
            PeerRequest::Wait(notes) => {
                self.requests.strong.on_wait_notes(from, Some(requester.conn), notes, &mut self.env);
            }
            PeerRequest::Scan { epoch, scan, with_dead } => {
                let page = self.requests.lister.list(
                    epoch,
                    scan,
                    with_dead,
                    &KeyFilter::default(),
                    &mut self.env,
                )?;
                self.env.base.reply(requester, PeerReply::Scanned(page));
            }
            PeerRequest::ScanPrefix { epoch, scan, with_dead, prefix } => {
                let page = self.requests.lister.list(
                    epoch,
                    scan,
                    with_dead,
                    &KeyFilter::prefix(prefix),
                    &mut self.env,
                )?;
                self.env.base.reply(requester, PeerReply::Scanned(page));
            }
            PeerRequest::ScanMatching { epoch, scan, with_dead, filter } => {
                let page = self.requests.lister.list(epoch, scan, with_dead, &filter, &mut self.env)?;
                self.env.base.reply(requester, PeerReply::Scanned(page));
            }
            PeerRequest::ConfirmArrival(places) => replica.confirm_arrival(requester, &places, base)?,
            PeerRequest::OfferCopies { roots, enforced } => {
                replica.answer_offer(requester, &roots, enforced, base)?;
            }
            PeerRequest::AskTime(asked) => {
                base.reply(requester, ClusterReply::Time { asked, wall: base.now.wall });
            }
            PeerRequest::AskClusterTime(asked) => self.relay_time(requester, asked),
            PeerRequest::Doubt { place } => replica.inherit_doubt(requester, from, place, base)?,
            PeerRequest::Agree(places) => {
                let reply = replica.confirm_candidates(from, &places, base);
                base.reply(requester, reply);
            }
            PeerRequest::Reap { fence, places } => {
                replica.reap_candidates(fence, &places, base);
            }
            PeerRequest::RoundFinished(round) => self.upkeep.reaping.on_round(&round, &mut self.env),
            PeerRequest::RaiseFence(request) => {
                let is_vetoed = request.excluded.iter().any(|&node| peers.is_up(node, Lane::Foreground));
                let (reply, ticket) = replica.raise_fence(&request, is_vetoed, base);
                let reply = ReapReply::FenceRaised(reply);
                replica.reply_when_durable(requester, reply.into(), (ticket, Durability::Sync), base);
            }
            PeerRequest::AskSums(keyspaces) => {
                self.env.base.reply(requester, CompareReply::Sums(shared_sums(from, &keyspaces, &self.env)));
            }
            PeerRequest::Compare { places, enforced } => {
                self.env.base.reply(requester, compare_roots(&places, enforced, &self.env));
            }
            PeerRequest::List { place, leaves, listed } => {
                self.env.base.reply(requester, compare_lists(place, &leaves, &listed, &self.env)?);
            }
            PeerRequest::Fetch { place, keys } => {
                self.upkeep.fetches.serve(requester, place, &keys, &Loaded::new(), &mut self.env);
            }
            PeerRequest::Introduce { lives } => self.on_introduce(requester, from, &lives),
            PeerRequest::Probe { epoch } => self.on_probe(requester, from, epoch),
            PeerRequest::AskAfter { node } => {
                base.reply(requester, ClusterReply::Heard { node, ms_ago: peers.heard_ms_ago(node, now) });
                peers.watch(node, now, base);
            }
            PeerRequest::Busy { owners, ms } => peers.note_busy(from, &owners, ms, now),
            PeerRequest::Down { nodes, hops } => peers.hear_of_deaths(nodes, hops, base),
            PeerRequest::Gossip { rumors } => self.on_gossip(requester, &rumors),
            PeerRequest::Announce(wish) => self.channels.on_wish(from, wish, &mut self.env),
            PeerRequest::Post(post) => self.channels.on_post(requester, from, *post, &mut self.env),
            PeerRequest::AskAccess(asking) => self.lend_access(requester, from, asking),
            PeerRequest::Absent(absence) => self.hear_of_absences(&[absence]),
            PeerRequest::AskRedisAddr => {
                let (redis, sentinel) = (base.options.redis_addr.clone(), base.options.sentinel_addr.clone());
                let reply = match base.view.level() >= Level::TWELVE {
                    true => ClusterReply::RedisPorts { redis, sentinel },
                    false => ClusterReply::RedisAddr(redis),
                };
                base.reply(requester, reply);
            }
            PeerRequest::Poll { ticket, poll } => {
                self.feed.serve(Asked { peer: Some(requester), ticket, poll }, &mut self.env);
            }
            PeerRequest::Usage { keyspace, share, read } => {
                traffic.usage.note_share(keyspace, from, share);
                read.into_iter().for_each(|(sector, tag)| replica.engine.touch((keyspace, sector), tag));
            }
            PeerRequest::CacheRoom { keyspace, room } => {
                traffic.usage.note_room(keyspace, from, room, base.now.mono);
            }
            PeerRequest::FetchTable => self.send_table(requester, None),
            PeerRequest::FetchChanges { since } => self.send_table(requester, Some(since)),
            PeerRequest::PushTable(bytes) => self.on_table(&bytes),
            PeerRequest::PushChanges(changes) => self.on_peer_changes(from, &changes),
        }
        Ok(())
    }

    fn on_peer_reply(&mut self, from: NodeId, id: RowId, reply: PeerReply) {
        self.hear(from);
        self.env.traffic.latencies.replied(id.into(), self.env.base.now.mono);
        if let PeerReply::Cluster(reply) = reply {
            return self.on_cluster_reply(from, reply);
        }
        if let PeerReply::Stepped(replies) = reply {
            return self.requests.on_stepped(from, replies, &mut self.env);
        }
        for refusal in reply.refusals() {
            self.learn_from(from, refusal);
        }
        if self.env.is_planted(Mutant::CumulativeAck) && reply == PeerReply::STORED {
            return self.route_to_all(|| Event::Reply(from, PeerReply::STORED));
        }
        self.route(id, Event::Reply(from, reply));
    }

    fn on_cluster_reply(&mut self, from: NodeId, reply: ClusterReply) {
        match reply {
            ClusterReply::Introduced(introduction) => self.on_introduced(from, &introduction),
            ClusterReply::Alive(heartbeat) => {
                self.env.peers.callers.hear(from, heartbeat.lived.life);
                self.env.peers.note_heartbeat(from, heartbeat);
                self.learn_fence(&heartbeat);
                self.env.peers.compare_epoch(from, heartbeat.vitals.epoch, &mut self.env.base);
            }
            ClusterReply::Absences(absences) => self.hear_of_absences(&absences),
            ClusterReply::Heard { node, ms_ago } => self.env.peers.told_of(node, from, ms_ago),
            ClusterReply::Gossip { rumors } => {
                self.hear_rumors(&rumors);
                self.note_informed(from, &rumors);
            }
            ClusterReply::Access(list) => self.borrow_access(&list),
            ClusterReply::Time { asked, wall } => {
                self.env.peers.note_clock(from, asked, wall, self.env.now());
                self.notice_answer_of(from, asked);
            }
            ClusterReply::ClusterTime { asked, bounds } => {
                self.env.peers.note_round_trip(from, asked, self.env.base.now.mono);
                if let Some(bounds) = bounds {
                    self.env.peers.clocks.note_relayed(asked, bounds, self.env.base.now.mono);
                }
            }
            ClusterReply::Posted(receipt) => self.channels.on_receipt(from, receipt, &mut self.env),
            ClusterReply::Announced(announcement) => {
                self.channels.on_announcement(announcement, &mut self.env);
            }
            ClusterReply::RedisAddr(redis) => {
                self.env.peers.note_redis_ports(from, RedisPorts { redis, sentinel: None }, Told::RedisPort);
            }
            ClusterReply::RedisPorts { redis, sentinel } => {
                self.env.peers.note_redis_ports(from, RedisPorts { redis, sentinel }, Told::BothPorts);
            }
            ClusterReply::Names { ticket, names } => {
                self.env.base.out.push(Output::Names { request: ticket, names });
            }
            ClusterReply::Woken(waiters) => self.env.base.out.push(Output::Woken(waiters)),
            ClusterReply::Table(bytes) => self.on_table(&bytes),
            ClusterReply::Changes(changes) => self.on_peer_changes(from, &changes),
        }
    }

    /// Reacts to a peer's refusal. If one side has an outdated table or reaping fence, this begins the exchange that
    /// updates it.
    fn learn_from(&mut self, peer: NodeId, refusal: Refusal) {
        match refusal {
            // The peer has a newer reaping fence. Probe it: the reply brings the peer's heartbeat, and its table if
            // that is newer.
            Refusal::Fenced => self.probe(peer),
            Refusal::Stale(epoch) | Refusal::Behind(epoch) => {
                self.env.peers.compare_epoch(peer, epoch, &mut self.env.base);
            }
            Refusal::Overloaded | Refusal::Unreadable | Refusal::Full => {}
        }
    }

    fn on_link_up(&mut self, peer: NodeId, lane: Lane) {
        if self.env.peers.set_link(peer, lane, true, self.env.now()) {
            match lane {
                Lane::Foreground => self.env.introduce(peer),
                Lane::Bulk => self.upkeep.transfers.stream(&mut self.env),
            }
        }
    }

    fn on_disk(&mut self, event: DiskEvent) {
        self.env.replica.on_disk(event);
        while let Some(id) = self.env.replica.release(&mut self.env.base) {
            self.route(id, Event::Durable);
        }
        if self.env.base.view.became_durable(&self.env.replica.engine) {
            self.upkeep.transfers.follow_table(&mut self.env);
            self.end_if_evicted();
            self.report();
        }
        self.upkeep.leftovers.on_disk(&mut self.env);
    }

    fn on_tick(&mut self) {
        while let Some(id) = self.env.base.pending.pop_due(self.env.now()) {
            if !self.env.put_off(id) {
                self.route(id, Event::Due);
            }
        }
        self.env.replica.recent.tick(self.env.now());
        self.upkeep.transfers.tick(&mut self.env);
        self.upkeep.leftovers.tick(&mut self.env);
        self.upkeep.deleted.tick(&mut self.env);
        self.upkeep.erasures.tick(&mut self.env);
        self.upkeep.backups.tick(&mut self.env);
        self.feed.tick(&mut self.env);
        self.tick_access();
        self.drain();
        self.expire_flushes();
        self.settle_failovers();
        if self.env.now() >= self.report_at {
            self.report();
        }
        self.check_peers();
        self.channels.tick(&mut self.env);
        self.upkeep.anti_entropy.tick(&self.upkeep.transfers, &mut self.env);
        self.check_caught_up();
        self.upkeep.reaping.tick(self.upkeep.erasures.awaits_reaping(), &mut self.env);
        self.requests.strong.tick(&mut self.env);
    }

    fn on_turn_end(&mut self, is_calm: bool) {
        self.settle_doubt();
        if self.env.peers.incarnations.note_fence(self.env.replica.fence()) {
            self.store_incarnations();
        }
        self.wind_down();
        if self.env.base.is_stopping {
            self.requests.strong.release_leases(&mut self.env);
        }
        self.ask_clocks();
        self.announce_return();
        self.requests.keep_bounds(&mut self.env);
        self.upkeep.erasures.follow_writes(&mut self.env);
        self.upkeep.backups.end_turn(|| self.requests.strong.is_quiet(), &mut self.env);
        self.feed.end_turn(&mut self.env);
        self.channels.end_turn(&self.requests.strong, &mut self.env);
        let wake = self.deadline();
        let Env { base, replica, traffic, .. } = &mut self.env;
        traffic.freshness.turn_ended(base.now.mono, is_calm, wake);
        if replica.engine.is_index_full() {
            let text =
                "the index has no room for more keys: run more storage nodes, each with a share of them";
            return base.out.push(Output::Fatal(text.to_owned()));
        }
        traffic.admission.end_turn();
        replica.end_turn(base);
        if base.is_stopping && !replica.holds_acks() && base.pending.owed() == 0 {
            if std::mem::replace(&mut self.stage, Stage::Closed) != Stage::Closed {
                base.out.extend(replica.engine.close().map(Output::Disk));
            }
            base.out.push(Output::Stopped);
        }
    }

    /// Informs all pending requests, the watches' feed and pub/sub that no more replies will come from a peer on this
    /// lane.
    pub(super) fn lose(&mut self, peer: NodeId, lane: Lane) {
        if lane == Lane::Foreground {
            self.feed.lose(peer);
            self.channels.lose(peer, &mut self.env);
        }
        self.route_to_all(|| Event::Lost(peer, lane));
        if lane == Lane::Foreground && self.env.peers.has_one_link(peer) {
            self.route_to_all(|| Event::Lost(peer, Lane::Bulk));
        }
        self.requests.strong.on_peer_lost(&self.env);
    }

    /// Passes an event to every entry of the table of pending work.
    pub(super) fn route_to_all(&mut self, event: impl Fn() -> Event) {
        for id in self.env.base.pending.ids() {
            self.route(id, event());
        }
    }

    /// Passes an event to the part of the node that owns this entry of the pending table. An entry that has ended has
    /// no owner, so a late reply changes nothing.
    fn route(&mut self, id: RowId, event: Event) {
        if let Some(owner) = self.env.base.pending.owner(id) {
            self.deliver(owner, id, event);
        }
    }

    fn deliver(&mut self, owner: Owner, id: RowId, event: Event) {
        match owner {
            Owner::Requests => {
                self.requests.on(id, event, &mut self.env);
                self.upkeep.anti_entropy.collect_gaps(&mut self.env);
            }
            Owner::Strong => {
                self.requests.strong.on(id, event, &mut self.env);
                self.upkeep.anti_entropy.hurry_if_awaited(&mut self.env);
            }
            Owner::Transactions => self.requests.on_transaction(id, &event, &mut self.env),
            Owner::Replica => self.env.replica.on(id, event, &mut self.env.base),
            Owner::Upkeep(task) => self.upkeep.on(task, id, event, &mut self.env),
            Owner::Disk if matches!(event, Event::Due) => self.end_disk_wait(id),
            Owner::Disk => {}
        }
    }

    fn end_disk_wait(&mut self, id: RowId) {
        self.env.base.pending.end(id);
        if let Some(wait) = self.env.base.disk_waits.remove(id) {
            self.deliver(wait.waiter, wait.row.unwrap_or(id), Event::Loaded(wait.outcome(self.env.now())));
        }
    }
}

/// Whether an input may be handled without first sending the batches of requests that are being collected. Such an
/// input must change neither the table nor the links, and must not confirm a fence for reaping tombstones.
fn is_request_traffic(input: &Input) -> bool {
    use {PeerReply as Reply, PeerRequest as Request};
    matches!(
        input,
        Input::Requests(_)
            | Input::Local(LocalRequest::Data(_) | LocalRequest::Channels(_) | LocalRequest::Wait(_))
            | Input::Local(LocalRequest::Lending(_) | LocalRequest::LeasedGets(_))
            | Input::Client { message: ClientRequest::Data { .. }, .. }
            | Input::Peer {
                message: Request::Forward { .. }
                    | Request::Store { .. }
                    | Request::Confirm(_)
                    | Request::ConfirmChosen { .. }
                    | Request::Propose(_)
                    | Request::Steps(_)
                    | Request::TimedSteps { .. }
                    | Request::Post(_)
                    | Request::Announce(_)
                    | Request::Wait(_)
                    | Request::Tend { .. }
                    | Request::Usage { .. }
                    | Request::CacheRoom { .. }
                    | Request::Forget { .. },
                ..
            }
            | Input::PeerReply {
                message: Reply::Forwarded(_)
                    | Reply::Unconfirmed { .. }
                    | Reply::Stored { .. }
                    | Reply::Confirmed { .. }
                    | Reply::Voted(_)
                    | Reply::Cluster(ClusterReply::Posted(_) | ClusterReply::Announced(_))
                    | Reply::Cluster(ClusterReply::Woken(_))
                    | Reply::Stepped(_),
                ..
            }
    )
}

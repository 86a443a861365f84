//! Chooses a server for a call in flight (a row) and sends its request, or makes it wait for a connection, contacts or
//! a table.

use super::Client;
use super::route::Pick;
use super::row::{Applied, Job, Left, Owner, Patience, Phase, Row, RowId, Trouble};
use super::servers::{Dial, Link, Peer};
use crate::client::error::{CHECK_ADDRESS, Error, ErrorKind, Intent};
use crate::client::io::{Output, ServerId, Target};
use crate::limits::{CLIENT_ASK_AGAIN_MS, CLIENT_GRACE_MS, CLIENT_HOP_MS, REQUEST_TTL_MS};
use crate::types::{Epoch, Instant, Now, RequestId, Stamp};
use crate::wire::client::{ClientRequest, DataRequest, v1};
use crate::wire::hello::Server;
use crate::wire::peer::TimeLeft;

impl Client {
    /// Chooses a server for a call in progress (`row`), replacing any server that it had.
    pub(super) fn place(&mut self, now: Now, id: RowId, mut row: Row, out: &mut Vec<Output>) {
        row.phase = Phase::Placing;
        if now.mono >= row.deadline {
            let error = self.deadline_error(now, &row);
            return self.finish(now, &row, Err(error), out);
        }
        let Some(terms) = row.terms() else { return self.place_ask(now, id, row, out) };
        let by_table = row.not_owner <= NOT_OWNER_MAX;
        let pick = self.route.pick(terms, row.avoid, by_table, &self.servers, &mut self.jitter, now);
        if !matches!(pick, Pick::Server { direct: true, .. } | Pick::AskTable)
            && let Some(seed) = self.named_node(now, row.avoid)
        {
            return self.go(now, id, row, seed, false, out);
        }
        match pick {
            Pick::Server { server, direct } => self.go(now, id, row, server, direct, out),
            Pick::AskContacts { or_at } => self.wait_for_contacts(now, id, row, or_at, out),
            Pick::AskTable => {
                row.wake = row.deadline;
                self.park(id, row);
                self.ask_table(now, out);
            }
        }
    }

    /// Picks a seed address that may be a storage node, if the nodes that the cluster has listed cannot be reached. The
    /// cluster may list addresses that work only inside its own network.
    fn named_node(&self, now: Now, avoid: Option<ServerId>) -> Option<ServerId> {
        let contacts = self.route.contacts();
        if !self.servers.seem_unreachable(contacts, now) {
            return None;
        }
        let may_serve = |peer: &Peer| peer.kind != Some(Server::Manager) && peer.dial == Dial::Well;
        self.seeds.iter().copied().find(|&id| {
            Some(id) != avoid
                && !contacts.contains(&id)
                && self.servers.peer(id).is_some_and(may_serve)
                && self.servers.is_usable(id, now)
                && !self.servers.is_slow(id, now)
        })
    }

    /// Makes a call wait, because no node to send it to (contact) is known or all have just failed. If all refuse
    /// connections, they are dialed once more after a pause. If they refuse again the call fails, unless it is a strong
    /// write that may have been applied, or a request for new contacts is still pending.
    fn wait_for_contacts(
        &mut self,
        now: Now,
        id: RowId,
        mut row: Row,
        or_at: Option<Instant>,
        out: &mut Vec<Output>,
    ) {
        let refused = row.left.is_none() && self.servers.all_refuse(self.route.contacts());
        // Limit how often a new list of nodes is requested. A server that was asked again at once would return the same
        // list.
        let ask_at = self.route.asked.map_or(now.mono, |at| at.after_ms(CLIENT_ASK_AGAIN_MS));
        row.wake = match (refused, row.last_round) {
            (true, _) if self.is_in_doubt(&row) => self.round_at(now),
            // A request for a new list of nodes is in flight, and its reply resumes this call. So the only timer needed
            // is the call's deadline.
            (true, Some(at)) if at <= now.mono && self.awaits_contacts_since(at) => row.deadline,
            (true, Some(at)) if at <= now.mono => return self.give_up(now, &row, out),
            (true, Some(at)) => at,
            (true, None) => *row.last_round.insert(self.round_at(now)),
            (false, _) => {
                let again = or_at.unwrap_or(row.deadline).max(now.mono.after_ms(1));
                if ask_at > now.mono { again.min(ask_at) } else { again }
            }
        };
        row.wake = row.wake.min(row.deadline);
        self.park(id, row);
        if ask_at <= now.mono {
            self.ask_contacts(now, out);
        }
    }

    /// Whether a request for a new list of nodes, sent before the redial at time `round`, is still unanswered. A later
    /// request does not count, because each failed redial starts one and the call would never give up. It is also false
    /// after a refused login, which other nodes would refuse too.
    fn awaits_contacts_since(&self, round: Instant) -> bool {
        self.route.asking_contacts
            && self.route.asked.is_some_and(|asked| asked < round)
            && self.denial(self.route.contacts()).is_none()
    }

    fn ask_again_at(&mut self, now: Now) -> Instant {
        now.mono.after_ms(CLIENT_ASK_AGAIN_MS + self.jitter.below(CLIENT_ASK_AGAIN_MS / 2))
    }

    /// The time at which to redial the servers that refused connections. All waiting calls share one such time, so that
    /// each server is redialed only once.
    fn round_at(&mut self, now: Now) -> Instant {
        let under_way = self.route.round.filter(|&at| at > now.mono);
        let at = under_way.unwrap_or_else(|| self.ask_again_at(now));
        self.route.round = Some(at);
        at
    }

    /// Fails a call after every known address has refused the connection twice.
    fn give_up(&mut self, now: Now, row: &Row, out: &mut Vec<Output>) {
        let (who, servers) = match self.route.contacts() {
            [] => ("manager or storage node", &self.seeds[..]),
            contacts => ("storage node", contacts),
        };
        let why = format!("no {who} could be reached ({})", self.troubles(servers));
        let denial = self.denial(servers).filter(|_| row.intent() != Intent::WriteMaybeApplied);
        let error = denial.unwrap_or_else(|| Error::nobody_there(row.intent(), &why));
        self.end(now, row, Err(error), out);
    }

    /// The error if one of these servers has refused our login or is not trusted. No retry can fix that.
    fn denial(&self, servers: &[ServerId]) -> Option<Error> {
        let mut peers = servers.iter().filter_map(|&id| self.servers.peer(id));
        let denier =
            peers.find(|peer| peer.dial == Dial::Refused && v1::denials(&peer.why).next().is_some())?;
        Some(Error::new(ErrorKind::Refused, denier.trouble()))
    }

    /// The last failure of each of these servers, as text.
    fn troubles(&self, servers: &[ServerId]) -> String {
        let mut troubles: Vec<String> = Vec::new();
        for peer in servers.iter().filter_map(|&id| self.servers.peer(id)) {
            let trouble = peer.trouble();
            if !troubles.contains(&trouble) {
                troubles.push(trouble);
            }
        }
        troubles.join("; ")
    }

    /// Chooses another server for a call whose server is slow to complete the handshake. Without an alternative, the
    /// call keeps its server.
    pub(super) fn place_beside(&mut self, now: Now, id: RowId, row: Row, out: &mut Vec<Output>) {
        if matches!(row.phase, Phase::Waiting { server, .. } if self.servers.is_slow(server, now)) {
            return self.place(now, id, row, out);
        }
        self.park(id, row);
    }

    /// Finds a server for a request that is not about a key: the first candidate that has not failed it. If
    /// none is left the call fails, unless an earlier attempt is still in flight on a slow server.
    fn place_ask(&mut self, now: Now, id: RowId, mut row: Row, out: &mut Vec<Output>) {
        let Job::Ask { to, tried, .. } = &row.job else { return self.park(id, row) };
        let candidates: Vec<ServerId> = match to {
            Target::Any => self.seeds.iter().copied().chain(self.route.known()).collect(),
            Target::Manager if row.is_unrepeatable() && !tried.is_empty() => tried.clone(),
            Target::Manager => self.managers().collect(),
            Target::Addr(addr) => vec![self.servers.way_to(addr)],
        };
        let untried = candidates.iter().copied().filter(|id| !tried.contains(id));
        // Servers that are slow or have just failed come last.
        let servers = &self.servers;
        let next = untried.min_by_key(|&id| {
            (servers.is_slow(id, now), !servers.is_usable(id, now), servers.is_doubted(id, now))
        });
        match (next, row.left) {
            (Some(server), _) => self.go(now, id, row, server, false, out),
            (None, Some(Left { server, request })) => {
                // No other server is left, so wait for the earlier attempt until the deadline. Its slow server may be
                // carrying out the request, so reporting "unreachable" would be wrong.
                row.left = None;
                row.phase = Phase::Sent { server, request, at: now.mono, patience: Patience::ToTheEnd };
                row.wake = row.deadline;
                self.park(id, row);
            }
            (None, None) if matches!(row.trouble, Trouble::Declined(_)) => {
                self.end(now, &row, Err(row.error()), out);
            }
            (None, None) => {
                let error = self.denial(&candidates).unwrap_or_else(|| self.nobody(to, &candidates));
                self.end(now, &row, Err(error), out);
            }
        }
    }

    /// The seeds that may be managers: those not known to be nodes.
    pub(super) fn managers(&self) -> impl Iterator<Item = ServerId> + '_ {
        let is_node = |id: &ServerId| {
            let kind = self.servers.peer(*id).and_then(|peer| peer.kind);
            matches!(kind, Some(Server::Node(_)))
        };
        self.seeds.iter().copied().filter(move |id| !is_node(id))
    }

    /// The error after every candidate has failed.
    fn nobody(&self, to: &Target, candidates: &[ServerId]) -> Error {
        if candidates.is_empty() {
            let seeds = self.options.seeds.join(", ");
            let text = format!(
                "no manager among the addresses given ({seeds}); this needs one: name it with \
                 --manager or GTSTORE_MANAGER"
            );
            return Error::new(ErrorKind::Failed, text);
        }
        let hangs = candidates
            .iter()
            .filter_map(|&id| self.servers.peer(id))
            .find(|peer| peer.dial == Dial::Hangs && peer.link == Link::Down);
        let who = match to {
            Target::Any => "no manager or storage node could be reached",
            Target::Manager => "the manager could not be reached",
            Target::Addr(_) => "the server could not be reached",
        };
        let advice = match (hangs, to) {
            (Some(peer), Target::Any) => format!("; {}", self.hang_advice(peer)),
            // The request is for one particular server, so the only useful advice is to restart that server.
            (Some(_), Target::Manager | Target::Addr(_)) => "; it hangs: restart it".to_owned(),
            (None, _) => CHECK_ADDRESS.to_owned(),
        };
        let text = format!("{who} ({}){advice}", self.troubles(candidates));
        Error::new(ErrorKind::Failed, text)
    }

    /// Advice for the user about a server that hangs.
    pub(super) fn hang_advice(&self, peer: &Peer) -> String {
        match &self.options.seeds[..] {
            [only] if *only == peer.addr => {
                format!("restart it, or name storage nodes too, as in --manager {only},NODE:PORT")
            }
            seeds if seeds.contains(&peer.addr) => "restart it, or name others before it".to_owned(),
            _ => "restart it".to_owned(),
        }
    }

    /// Sends a call's request if the server is connected. Otherwise dials the server, and makes the call wait for the
    /// handshake.
    fn go(
        &mut self,
        now: Now,
        id: RowId,
        mut row: Row,
        server: ServerId,
        direct: bool,
        out: &mut Vec<Output>,
    ) {
        let Some(peer) = self.servers.peer_mut(server) else { return self.park(id, row) };
        let since = match peer.link {
            Link::Up => return self.send(now, id, row, server, direct, out),
            Link::Dialing { since, .. } => since,
            Link::Down => {
                peer.link = Link::Dialing { since: now.mono, connected: false };
                out.push(Output::Dial { server, addr: peer.addr.clone(), cluster_id: self.cluster_id });
                now.mono
            }
        };
        let overdue = since.after_ms(self.servers.welcome_ms);
        row.phase = Phase::Waiting { server, direct };
        let beside = self.servers.hedge_at(since);
        let until = if beside > now.mono { beside } else { overdue };
        row.wake = until.min(row.deadline);
        self.park(id, row);
    }

    /// Sends a call's request to a server that has completed the handshake.
    pub(super) fn send(
        &mut self,
        now: Now,
        id: RowId,
        mut row: Row,
        server: ServerId,
        direct: bool,
        out: &mut Vec<Output>,
    ) {
        if let Some(left) = row.left.take_if(|left| left.server == server) {
            // An earlier attempt of this call is still in flight on this server, so wait for that one instead of
            // sending another.
            row.phase =
                Phase::Sent { server, request: left.request, at: now.mono, patience: Patience::Fresh };
            row.wake = now.mono.after_ms(CLIENT_HOP_MS / 2).min(row.deadline);
            return self.park(id, row);
        }
        if self.is_forgotten(now, &row) {
            let error = self.deadline_error(now, &row);
            return self.end(now, &row, Err(error), out);
        }
        self.name_write(now, &mut row);
        row.last_round = None;
        row.attempts = row.attempts.saturating_add(1);
        if matches!(row.trouble, Trouble::Declined(_)) {
            row.trouble = Trouble::None;
        }
        let left_ms = row.deadline.ms_left(now.mono);
        // The server gets a little less time than we wait, so that a reply at its deadline still reaches us.
        let ttl_ms = left_ms - (left_ms / 10).min(CLIENT_GRACE_MS);
        let time_left = TimeLeft { ttl_ms, sent_us: self.time.to_true(now.mono).0 };
        let message = match &mut row.job {
            Job::Read { terms } | Job::ReadToDelete { terms, .. } => {
                terms.direct = direct;
                ClientRequest::Data { time_left, request: DataRequest::Get { terms: terms.clone() } }
            }
            Job::Write { terms, write, .. } => {
                terms.direct = direct;
                let mut write = write.clone();
                if row.yields {
                    (write.attempt, write.stamp) = (write.attempt.saturating_add(1), Stamp(0));
                }
                let request = DataRequest::Put { terms: terms.clone(), write };
                ClientRequest::Data { time_left, request }
            }
            Job::Ask { request, .. } => request.clone(),
        };
        self.last_request += 1;
        let request = RequestId(self.last_request);
        self.sent.insert(request, id);
        row.sent = now.mono;
        // A cluster command waits until its deadline without probes: a manager answers none while it plans, and no
        // other server could take the command.
        let (patience, wake) = match self.is_patient || matches!(message, ClientRequest::Cluster(_)) {
            true => (Patience::ToTheEnd, row.deadline),
            false => (Patience::Fresh, now.mono.after_ms(CLIENT_HOP_MS / 2).min(row.deadline)),
        };
        (row.phase, row.wake) = (Phase::Sent { server, request, at: now.mono, patience }, wake);
        self.park(id, row);
        out.push(Output::Send { server, request, message });
    }

    /// Marks a write as sent. The first time, assigns the operation id and stamp that all attempts keep.
    fn name_write(&mut self, now: Now, row: &mut Row) {
        let is_strong = self.corrections.any() && self.is_strong_write(row);
        let Job::Write { terms, write, applied } = &mut row.job else { return };
        if *applied == Applied::Unsent {
            // The write's timestamp must exceed that of its context. The context of a strong key is ignored here,
            // because its `stamp` field holds a version, not a time.
            let seen = write.context.as_ref().filter(|context| context.version().is_none());
            let floor = seen.map(|context| context.stamp).unwrap_or_default();
            write.op = self.names.take();
            let own = self.clock.stamp(now.wall, floor);
            write.stamp =
                self.corrections.stamp(&terms.keyspace, is_strong, own, self.time.to_true(now.mono));
        }
        *applied = Applied::Maybe;
    }

    /// Sends a request only to check whether a server is alive. No call waits for the reply, since any reply from the
    /// server is proof enough.
    pub(super) fn probe(&mut self, now: Now, server: ServerId, out: &mut Vec<Output>) {
        let Some(peer) = self.servers.peer_mut(server) else { return };
        if now.mono >= peer.probed.after_ms(CLIENT_HOP_MS / 4) {
            peer.probed = now.mono;
            self.last_request += 1;
            let request = RequestId(self.last_request);
            out.push(Output::Send { server, request, message: ClientRequest::Contact });
        }
    }

    /// Asks the cluster which nodes to send requests to (contacts), unless such a request is in flight.
    pub(super) fn ask_contacts(&mut self, now: Now, out: &mut Vec<Output>) {
        if !self.route.asking_contacts {
            self.route.asking_contacts = true;
            self.route.asked = Some(now.mono);
            let job = Job::Ask { to: Target::Any, request: ClientRequest::Contact, tried: Vec::new() };
            self.begin(now, Owner::Contacts, job, REQUEST_TTL_MS, 0, out);
        }
    }

    /// Requests a newer table, unless such a request is in flight.
    pub(super) fn ask_table(&mut self, now: Now, out: &mut Vec<Output>) {
        if !self.route.asking_table {
            self.route.asking_table = true;
            let known = self.route.table().map_or(Epoch(0), |table| table.epoch);
            let job =
                Job::Ask { to: Target::Any, request: ClientRequest::Table { known }, tried: Vec::new() };
            self.begin(now, Owner::Table, job, REQUEST_TTL_MS, 0, out);
        }
    }

    /// Tries again to find a server for every call that waits without one.
    pub(super) fn place_waiting(&mut self, now: Now, out: &mut Vec<Output>) {
        for id in self.rows_where(|row| row.phase == Phase::Placing) {
            if let Some(row) = self.take(id) {
                self.place(now, id, row, out);
            }
        }
    }

    /// Handles a failed request for the list of nodes. The calls that wait for that list record the reason, and try
    /// again a little later.
    pub(super) fn wait_and_see(&mut self, now: Now, why: &str, out: &mut Vec<Output>) {
        let again = self.ask_again_at(now);
        // Refused connections to the seed addresses count toward giving up only while no storage nodes are known.
        // Otherwise the failures of those nodes decide.
        let refused = self.route.contacts().is_empty() && self.servers.all_refuse(&self.seeds);
        for id in self.rows_where(|row| row.phase == Phase::Placing) {
            let Some(mut row) = self.take(id) else { continue };
            row.note_lost(why.to_owned());
            let at = match row.last_round {
                Some(at) if refused && at <= now.mono && !self.is_in_doubt(&row) => {
                    self.give_up(now, &row, out);
                    continue;
                }
                Some(at) if at > now.mono => at,
                Some(_) | None => again,
            };
            row.wake = at.min(row.deadline);
            row.last_round = refused.then_some(at);
            self.park(id, row);
        }
    }
}

/// How often a call may be refused with `NotOwner` before the client stops routing it by the table, and sends it to a
/// node that forwards it.
const NOT_OWNER_MAX: u8 = 3;

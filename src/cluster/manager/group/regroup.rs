//! Changes to the group of managers: creating it, changing it at an operator's request, taking back a member with a new
//! disk, and going on with one manager after the majority is lost.
//!
//! All managers of a new group must answer before it is proposed. A mistyped address would otherwise count toward a
//! majority that never forms.

use super::GroupMember;
use super::io::Output;
use super::messages::{Heartbeat, Stance};
use super::open::Bootstrap;
use super::record::{Decree, ERA, Member};
use super::view::check_addrs;
use crate::limits::{GROUP_BEAT_MS, GROUP_INVITED_MS, GROUP_ROLL_CALL_MS};
use bytes::Bytes;
use gtstore_access::admin::{Reach, Refusal};
use gtstore_access::names::is_loopback;
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::ring::Level;
use gtstore_protocol::types::{ClusterId, ConnId, Instant, Now};
use gtstore_protocol::wire::decode_table;
use std::sync::Arc;

/// Each change of the group begins a new range (era) of Paxos instance numbers. A start with `--alone` skips at least
/// this many eras, which is more than the lost managers can have begun.
const ALONE_ERAS: u64 = 100;
const HOUR_MS: u64 = 3_600_000;

/// The addresses of the new group of managers that an operator has requested. They are dialed until `until`, so that
/// those managers can answer before the change is proposed.
#[derive(Debug)]
pub(super) struct Invited {
    pub(super) addrs: Vec<String>,
    since: Instant,
    pub(super) until: Instant,
}

/// The state of a manager that was started with `--alone`, while it first listens for other managers.
#[derive(Debug, Default)]
pub(super) struct Lone {
    pub(super) beats: u64,
    /// The state recovered from the files `table` and `access`, if the directory has no Paxos state.
    pub(super) rest: Option<Decree>,
}

impl GroupMember {
    /// Tries to change the group to the managers at these addresses. Returns true if it has begun the change, and false
    /// if the group has these addresses already, or is being changed to them.
    ///
    /// # Errors
    /// Why nothing was changed. The addresses are dialed meanwhile, so a repeat may succeed.
    pub(super) fn regroup(&mut self, now: Instant, addrs: &[String]) -> Result<bool, Refusal> {
        check_addrs(addrs).map_err(Refusal::Invalid)?;
        self.identity().level.permit(Level::TEN, "a group of managers").map_err(Refusal::Conflict)?;
        let wanted = self.acting.as_ref().and_then(|acting| acting.group.as_deref());
        let present = wanted.unwrap_or(self.paxos.group());
        if present.len() == addrs.len() && present.iter().all(|member| addrs.contains(&member.addr)) {
            return Ok(false);
        }
        self.check_fits(addrs)?;
        if wanted.is_some() {
            return Err(Refusal::NotYet("another change of the managers is being decided".to_owned()));
        }
        let since = self.invited.take().filter(|it| it.addrs == addrs).map_or(now, |it| it.since);
        self.invited = Some(Invited { addrs: addrs.to_vec(), since, until: now.after_ms(GROUP_INVITED_MS) });
        self.begin_change(now, self.gather(addrs, since)?).map(|()| true)
    }

    /// Makes the changes of the group that need no request. A manager started with `--alone` becomes the whole group,
    /// the first group is created, and a member with a new directory or address is taken back.
    pub(super) fn regroup_unasked(&mut self, now: Now) -> Result<(), String> {
        if let Some(lone) = self.lone.take_if(|lone| lone.beats * GROUP_BEAT_MS >= GROUP_ROLL_CALL_MS) {
            return self.go_alone(now, lone);
        }
        // A single manager first records a group of only itself, and may have stopped before it proposed the full
        // group. So try again in that state too.
        if self.decree().is_none_or(|decree| decree.since() == ERA && decree.group.len() == 1) {
            self.found(now.mono)?;
        }
        let group = self.paxos.group();
        if let Some((at, new)) =
            group.iter().enumerate().find_map(|(at, old)| Some((at, self.successor(old)?)))
            && let Some(acting) = self.acting.as_mut().filter(|acting| acting.group.is_none())
        {
            log::warn!("the manager at {} has a new directory or address, and is taken back", new.addr);
            acting.group.insert(group.to_vec())[at] = new;
        }
        Ok(())
    }

    /// Examines a table that a node offers. If the table names a later group, this manager's directory is out of date:
    /// the manager dials that group, and closes the node's connection. Returns true in that case, and the table must
    /// then not be adopted.
    pub(super) fn yield_to(
        &mut self,
        now: Instant,
        conn: ConnId,
        offered: &Bytes,
        out: &mut Vec<Output>,
    ) -> bool {
        if !self.acts() {
            return false;
        }
        let Ok(table) = decode_table(offered.clone()) else { return false };
        let is_later = table.managers.since > self.paxos.record.mark().number;
        if !is_later || table.cluster_id != self.paxos.cluster_id || self.is_planted(Mutant::NoNodeRollCall) {
            return false;
        }
        // A group of several managers steps down only for state that Paxos has chosen. A node's table must not be able
        // to depose them all.
        if self.paxos.group().len() > 1 {
            log::error!(
                "a node follows the later managers {}, and is sent away. If those have replaced this one, stop it",
                table.managers.addrs.join(", ")
            );
            out.push(Output::Close(conn));
            self.invited = Some(Invited {
                addrs: table.managers.addrs,
                since: now,
                until: now.after_ms(GROUP_INVITED_MS),
            });
            return true;
        }
        log::error!(
            "this manager's directory is out of date: the nodes know the managers {}. It waits for those. If they are \
             gone for good, start it with --alone",
            table.managers.addrs.join(", ")
        );
        (self.paxos.floor, self.sought) = (table.managers.since, table.managers.addrs.clone());
        if self.options.bootstrap == Bootstrap::Alone {
            self.lone = Some(Lone { beats: 0, rest: Some(Decree::salvaged(table, Arc::clone(&self.list))) });
        }
        self.stand_down(out);
        true
    }

    /// Refuses a new group that would work now but fail later: while this manager runs with `--alone`, or with a
    /// loopback address that remote nodes cannot reach.
    fn check_fits(&self, addrs: &[String]) -> Result<(), Refusal> {
        if self.options.bootstrap == Bootstrap::Alone {
            let text = "the manager runs with --alone, and could discard the group at its next start: restart it \
                        without that flag first";
            return Err(Refusal::Conflict(text.to_owned()));
        }
        let is_spread = self.options.access.reach != Reach::Loopback
            && self.table().is_some_and(|table| table.present().any(|(_, node)| !is_loopback(&node.addr)));
        match addrs.iter().find(|addr| is_spread && is_loopback(addr)) {
            Some(local) => {
                Err(Refusal::Invalid(format!("nodes on other machines cannot reach {local}: name its host")))
            }
            None => Ok(()),
        }
    }

    /// The managers that answer at these addresses. Only heartbeats after `since` count, because the sender of an
    /// earlier one may have stopped.
    fn gather(&self, addrs: &[String], since: Instant) -> Result<Vec<Member>, Refusal> {
        let (links, mut group) = (&self.paxos.links, Vec::<Member>::new());
        for addr in addrs {
            let absent = || {
                Refusal::NotYet(format!(
                    "no manager of this cluster answers at {addr}: {}",
                    links.trouble(addr)
                ))
            };
            let heartbeat = links.at(addr).filter(|_| links.has_heard(addr, since)).ok_or_else(absent)?;
            if let Some(same) = group.iter().find(|member| member.id == heartbeat.id) {
                let text =
                    format!("{} and {addr} are one manager, or have copies of one directory", same.addr);
                return Err(Refusal::Invalid(text));
            }
            if let Some(why) = self.objection(&heartbeat) {
                return Err(Refusal::NotYet(format!("the manager at {addr} {why}")));
            }
            group.push(Member { id: heartbeat.id, addr: addr.clone() });
        }
        Ok(group)
    }

    /// Why a manager cannot become a member now.
    fn objection(&self, heartbeat: &Heartbeat) -> Option<&'static str> {
        let is_follower = heartbeat.cluster_id == self.paxos.cluster_id && heartbeat.mark.number > 0;
        if heartbeat.stance == Stance::Stalled {
            Some("has a full or stalled disk")
        } else if self.paxos.links.has_twin(heartbeat) {
            Some("runs on a copy of another manager's directory")
        } else if heartbeat.id != self.paxos.record.id && heartbeat.cluster_id != ClusterId(0) && !is_follower
        {
            Some("has a table of its own; start it with --join and an empty directory")
        } else {
            None
        }
    }

    /// Makes the leader propose a new group. A manager that has had no group first records one of only itself.
    fn begin_change(&mut self, now: Instant, group: Vec<Member>) -> Result<(), Refusal> {
        let busy =
            || Refusal::NotYet("the manager is storing another change, or waits for its nodes".to_owned());
        let acting = self.acting.as_mut().ok_or_else(busy)?;
        // A single manager may have been restored from an old backup. So it first gives the nodes time to report a
        // newer table or access list.
        if self.paxos.group().len() <= 1 && (!acting.manager.is_at_rest(now) || self.disk.is_storing_list) {
            return Err(busy());
        }
        if self.paxos.record.decree.is_none() {
            let own = Member { id: self.paxos.record.id, addr: self.options.addr.clone() };
            let own = group.iter().find(|member| member.id == own.id).cloned().unwrap_or(own);
            let (table, list) = (Arc::new(acting.manager.table.clone()), Arc::clone(&self.list));
            self.paxos.inaugurate(Decree { number: ERA, after: 0, group: vec![own], table, list });
        }
        let addrs: Vec<&str> = group.iter().map(|member| member.addr.as_str()).collect();
        log::info!("proposing the managers {}", addrs.join(", "));
        acting.group = Some(group);
        Ok(())
    }

    /// With `--managers`, forms the first group once all other managers have reported an empty directory. A sole
    /// manager brings its cluster along. Otherwise the first manager of the list creates a new cluster.
    fn found(&mut self, now: Instant) -> Result<(), String> {
        let (Bootstrap::Found(addrs), me) = (&self.options.bootstrap, self.paxos.record.id) else {
            return Ok(());
        };
        // Once a single manager has recorded its group of one, the others adopt its cluster id. They still count as
        // empty.
        let followed = self.decree().map(|_| self.paxos.cluster_id);
        let is_empty =
            |it: Heartbeat| it.id == me || it.cluster_id == ClusterId(0) || Some(it.cluster_id) == followed;
        if !addrs.iter().all(|addr| self.paxos.links.at(addr).is_some_and(is_empty)) {
            return Ok(());
        }
        let Ok(group) = self.gather(addrs, Instant(0)) else { return Ok(()) };
        if group == self.paxos.group() || self.acting.as_ref().is_some_and(|acting| acting.group.is_some()) {
            return Ok(());
        }
        let place = group.iter().position(|member| member.id == me);
        if self.paxos.cluster_id == ClusterId(0) && place == Some(0) {
            let table = Arc::new(self.options.manager.new_cluster());
            let list = Arc::new(self.options.access.fit(&table, None)?);
            log::info!("founding cluster {} with the managers {}", table.cluster_id, addrs.join(", "));
            self.paxos.learn(Arc::new(Decree { number: ERA, after: 0, group, table, list }));
        } else if place.is_some() && self.identity().level >= Level::TEN {
            // A refusal is temporary, and the next input tries again.
            let _ = self.begin_change(now, group);
        }
        Ok(())
    }

    /// The replacement for a member that no longer answers at its address: the same directory at an address of
    /// `--managers`, or a new directory at the same address.
    fn successor(&self, old: &Member) -> Option<Member> {
        let (links, group) = (&self.paxos.links, self.paxos.group());
        let is_at = |addr: &&String| links.at(addr).is_some_and(|heartbeat| heartbeat.id == old.id);
        if let Bootstrap::Found(addrs) = &self.options.bootstrap
            && !addrs.contains(&old.addr)
            && links.at(&old.addr).is_none()
            && let Some(addr) =
                addrs.iter().filter(|addr| group.iter().all(|it| it.addr != **addr)).find(is_at)
        {
            return Some(Member { id: old.id, addr: addr.clone() });
        }
        let heartbeat =
            links.at(&old.addr).filter(|heartbeat| group.iter().all(|member| member.id != heartbeat.id))?;
        let is_due = self.paxos.heartbeat_of(old).is_none() && self.objection(&heartbeat).is_none();
        is_due.then(|| Member { id: heartbeat.id, addr: old.addr.clone() })
    }

    /// Makes this manager the whole group, without a vote. It keeps an open proposal, which may have been chosen.
    fn go_alone(&mut self, now: Now, lone: Lone) -> Result<(), String> {
        let (record, group) = (&self.paxos.record, self.paxos.group());
        if group.iter().any(|member| member.id != record.id) && self.paxos.has_majority(|_| true) {
            return Err(
                "a majority of the managers answers, so --alone is refused: start without it, and see \
                        `gtstore cluster managers`"
                    .to_owned(),
            );
        }
        let voted = record.vote.as_ref().map(|vote| &*vote.decree);
        let Some(last) = voted.or(record.decree.as_deref()).or(lone.rest.as_ref()) else { return Ok(()) };
        let is_own =
            |addr: &&String| self.paxos.links.at(addr).is_some_and(|heartbeat| heartbeat.id == record.id);
        let addr = group.iter().map(|member| &member.addr).chain(&self.sought).find(is_own);
        let own = Member { id: record.id, addr: addr.unwrap_or(&self.options.addr).clone() };
        // The new era is at least the wall clock's time in hours. That puts it above the era of any earlier start with
        // `--alone`, even one that this directory knows nothing of.
        let number = (last.number.max(self.paxos.floor) / ERA + ALONE_ERAS)
            .max(now.wall.0 / HOUR_MS)
            .saturating_mul(ERA);
        log::warn!(
            "going on alone from epoch {}; start neither the former managers nor --alone again",
            last.table.epoch
        );
        self.paxos.learn(Arc::new(Decree { number, group: vec![own], after: 0, ..last.clone() }));
        Ok(())
    }
}

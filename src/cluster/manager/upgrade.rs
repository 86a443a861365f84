//! Finishes a rolling upgrade: raises the cluster's feature level when an operator asks, if every member is connected
//! and supports that level. The same table gives the Redis databases the durability `sync`, unless the operator
//! declines, and has every strong keyspace return lost pops.

use super::io::{Finish, Output, UpgradeInput};
use super::keyspaces::edit_logged;
use super::{Manager, ReplyAddress, TOO_LATE};
use bytes::Bytes;
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::ring::{Durability, Edit, KeyspaceSettings, Level, LostPops, Table};
use gtstore_protocol::types::{ConnId, Instant, NodeId};
use gtstore_protocol::wire::client::ClientReply;
use gtstore_protocol::wire::encode_table;

impl Manager {
    pub(super) fn on_upgrade(&mut self, now: Instant, input: UpgradeInput, out: &mut Vec<Output>) {
        match input {
            UpgradeInput::Speaks { conn, level } => drop(self.spoken.insert(conn, level)),
            UpgradeInput::Finish { conn, request, finish } => {
                let reply_to = ReplyAddress { conn, request, since: now };
                match self.refuses_changes(now) {
                    Some(refusal) => out.push(reply_to.reply(refusal)),
                    None => self.queued.levels.push((reply_to, finish)),
                }
            }
        }
    }

    /// Decides the queued requests to raise the level. This is the last step in making a table, so that it sees the
    /// members that join in the same table.
    pub(super) fn grant_levels(&mut self, now: Instant, next: &mut Table, replies: &mut Vec<Output>) {
        for (reply_to, finish) in std::mem::take(&mut self.queued.levels) {
            replies.push(reply_to.reply(if finish.level <= self.table.level {
                ClientReply::TableIsCurrent(self.table.epoch)
            } else if reply_to.has_given_up(now) {
                ClientReply::Error(TOO_LATE.to_owned())
            } else if let Err(obstacle) = self.finish(finish, now, next) {
                ClientReply::Error(format!("the upgrade cannot be finished: {obstacle}; nothing was changed"))
            } else {
                ClientReply::TableIsCurrent(next.epoch)
            }));
        }
    }

    /// A bug that the simulator injects: encodes the table at the newest feature level that a member supports, if that
    /// is above the cluster's.
    pub(super) fn table_by_link(&self, conn: ConnId) -> Option<Bytes> {
        let &level = self.spoken.get(&conn).filter(|_| self.planted.is(Mutant::LevelByLink))?;
        (level > self.table.level).then(|| encode_table(&Table { level, ..self.table.clone() }))
    }

    /// Makes all changes of a finish in `next`, or none and returns the reason.
    fn finish(&self, finish: Finish, now: Instant, next: &mut Table) -> Result<(), String> {
        if let Some(obstacle) = self.obstacle_to(finish.level, now, next) {
            return Err(obstacle);
        }
        let mut raised = next.clone();
        self.raise(finish.level, &mut raised);
        for (id, name) in next.unsynced_by_default().filter(|_| !finish.keeps_durability) {
            // A change of N carries the durability that the database has afterwards.
            if next.next_n(id).is_some() {
                return Err(format!("the number of copies of {name} is changing, so wait for that"));
            }
            let synced = KeyspaceSettings::strong(next.copies_of(id).now, Durability::Sync);
            edit_logged(&mut raised, id, &Edit::Set(synced))?;
        }
        for (id, _) in next.dropping_pops_by_default().filter(|_| finish.level >= Level::THIRTEEN) {
            edit_logged(&mut raised, id, &Edit::LostPops(LostPops::Return))?;
        }
        log::info!("finishing the upgrade from level {} to level {}", self.table.level, finish.level);
        *next = raised;
        Ok(())
    }

    /// Raises the cluster's feature level. Giving every sector a new epoch ends all leaders' terms, and makes an owner
    /// fetch this table before it takes part again.
    fn raise(&self, level: Level, next: &mut Table) {
        next.level = next.level.max(level);
        if !self.planted.is(Mutant::LevelWithoutEpoch) {
            next.sectors.iter_mut().for_each(|sector| sector.conf_epoch = next.epoch);
        }
    }

    fn obstacle_to(&self, level: Level, now: Instant, next: &Table) -> Option<String> {
        if level > Level::NEWEST {
            return Some(format!("the manager does not speak level {level}, so upgrade it first"));
        }
        let mut members = next.present().map(|(node, _)| node).filter(|&node| !next.is_lost(node));
        members.find_map(|node| match self.spoken_by(node, now) {
            Some(spoken) if spoken >= level => None,
            Some(_) => Some(format!("node {node} does not speak level {level}, so upgrade it first")),
            None if self.planted.is(Mutant::FinishWithoutMember) => None,
            None => Some(format!("node {node} is not connected to the manager, so start it or replace it")),
        })
    }

    /// The newest level that a member supports, if it is up. A member that is away may return with any release.
    fn spoken_by(&self, node: NodeId, now: Instant) -> Option<Level> {
        let conn = self.members.connection(node).filter(|_| self.members.is_up(node, now))?;
        self.spoken.get(&conn).copied()
    }
}

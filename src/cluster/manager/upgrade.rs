//! Finishing an upgrade: raises the table's level when an operator asks, if every member is connected and speaks it.

use super::io::{Output, UpgradeInput};
use super::{Asker, Manager, TOO_LATE};
use bytes::Bytes;
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::ring::{Level, Table};
use gtstore_protocol::types::{ConnId, Instant, NodeId};
use gtstore_protocol::wire::client::ClientReply;
use gtstore_protocol::wire::encode_table;

impl Manager {
    pub(super) fn on_upgrade(&mut self, now: Instant, input: UpgradeInput, out: &mut Vec<Output>) {
        match input {
            UpgradeInput::Speaks { conn, level } => drop(self.spoken.insert(conn, level)),
            UpgradeInput::Finish { conn, request, level } => {
                let asker = Asker { conn, request, since: now };
                match self.refuses_wishes(now) {
                    Some(refusal) => out.push(asker.reply(refusal)),
                    None => self.wishes.levels.push((asker, level)),
                }
            }
        }
    }

    /// Decides the queued requests. It comes last in a table, so that it sees the members that join with it.
    pub(super) fn grant_levels(&mut self, now: Instant, next: &mut Table, tell: &mut Vec<Output>) {
        for (asker, level) in std::mem::take(&mut self.wishes.levels) {
            tell.push(asker.reply(if level <= self.table.level {
                ClientReply::TableIsCurrent(self.table.epoch)
            } else if asker.has_given_up(now) {
                ClientReply::Error(TOO_LATE.to_owned())
            } else if let Some(obstacle) = self.obstacle_to(level, now, next) {
                ClientReply::Error(format!("the upgrade cannot be finished: {obstacle}; nothing was changed"))
            } else {
                self.raise(level, next);
                ClientReply::TableIsCurrent(next.epoch)
            }));
        }
    }

    /// Planted bug: the table at the level of a member's link, if that is above the cluster's.
    pub(super) fn table_by_link(&self, conn: ConnId) -> Option<Bytes> {
        let &level = self.spoken.get(&conn).filter(|_| self.planted.is(Mutant::LevelByLink))?;
        (level > self.table.level).then(|| encode_table(&Table { level, ..self.table.clone() }))
    }

    /// The sectors' new epoch ends all terms, and makes an owner fetch this table before it takes part again.
    fn raise(&self, level: Level, next: &mut Table) {
        log::info!("finishing the upgrade from level {} to level {level}", self.table.level);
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

    /// The newest level of a member that is up. One that is away may return with any program.
    fn spoken_by(&self, node: NodeId, now: Instant) -> Option<Level> {
        let conn = self.members.connection(node).filter(|_| self.members.is_up(node, now))?;
        self.spoken.get(&conn).copied()
    }
}

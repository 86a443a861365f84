//! Replaces a strong keyspace by an empty one, for FLUSHDB (`docs/design/redis.md`, "Flushing").
//!
//! ```text
//! wished --the next table--> replaced --all members have that table-----------------------------> answered
//!    '--too late, or no id--> declined  '--a majority of each sector has it--> their grace ends --^
//! ```
//! The answer promises that no later request succeeds in the old keyspace. A member without the table would try, and
//! needs the vote of an owner that has it. Those refuse once their grace has ended.

use super::Manager;
use super::io::Output;
use super::keyspaces::KeyspaceWish;
use crate::limits::{FLUSH_GRACE_MS, FLUSH_WAIT_MS, WISHES_MAX};
use crate::register::Majority;
use gtstore_protocol::ring::Table;
use gtstore_protocol::types::{ConnId, Epoch, Instant, KeyspaceId, NodeId, Now, SectorId, WallMs};
use gtstore_protocol::wire::manager::ManagerToNode;

/// A node's request.
#[derive(Clone, Copy, Debug)]
pub(super) struct Wanted {
    conn: ConnId,
    keyspace: KeyspaceId,
    /// This manager's clock at some time before the node asked.
    seen: WallMs,
}

/// A request whose keyspace has been replaced, and whose reply waits for the members.
#[derive(Clone, Copy, Debug)]
pub(super) struct Flush {
    wanted: Wanted,
    /// The keyspace's copies, and the table that has replaced it.
    n: u8,
    epoch: Epoch,
    /// When the grace of a majority of each sector is over, once they have that table.
    pub(super) safe_at: Option<Instant>,
    /// The node has given up by then.
    until: Instant,
}

impl Wanted {
    fn reply(self, is_replaced: bool) -> Output {
        Output::Node {
            conn: self.conn,
            message: ManagerToNode::Flushed { keyspace: self.keyspace, is_replaced },
        }
    }
}

impl Manager {
    /// Queues a member's request, or declines it.
    pub(super) fn note_flush(
        &mut self,
        now: Instant,
        conn: ConnId,
        (keyspace, seen): (KeyspaceId, WallMs),
        out: &mut Vec<Output>,
    ) {
        let wanted = Wanted { conn, keyspace, seen };
        if self.members.on_connection(conn).is_some() && self.refuses_wishes(now).is_none() {
            self.wishes.keyspaces.push(KeyspaceWish::Flush(wanted));
        } else {
            out.push(wanted.reply(false));
        }
    }

    /// Replaces the keyspace in the next table. Returns the reply if it is declined.
    pub(super) fn grant_flush(&mut self, now: Now, wanted: Wanted, next: &mut Table) -> Option<Output> {
        // Its client may have been told "unknown", and have written since.
        let is_late = now.wall.0.checked_sub(wanted.seen.0).is_none_or(|age_ms| age_ms >= FLUSH_WAIT_MS);
        if is_late || self.is_group_short || self.flushes.len() >= WISHES_MAX {
            return Some(wanted.reply(false));
        }
        let earlier = self.flushes.iter().find(|it| it.wanted.keyspace == wanted.keyspace);
        let replaced = earlier.map(|it| (it.n, it.epoch)).or_else(|| {
            let id = next.replace_keyspace(wanted.keyspace)?;
            let keyspace = next.keyspaces.get(&id)?;
            log::info!(
                "keyspace {}, {:?}, is flushed: {} takes its place",
                wanted.keyspace.0,
                keyspace.name,
                id.0
            );
            Some((keyspace.settings.n, next.epoch))
        });
        let Some((n, epoch)) = replaced else { return Some(wanted.reply(false)) };
        self.flushes.push(Flush { wanted, n, epoch, safe_at: None, until: now.mono.after_ms(FLUSH_WAIT_MS) });
        None
    }

    /// Answers the flushes that have become safe, and those whose table was dropped.
    pub(super) fn answer_flushes(&mut self, now: Instant, out: &mut Vec<Output>) {
        let (table, members, planted) = (&self.table, &self.members, self.planted);
        self.flushes.retain_mut(|flush| {
            let Flush { wanted, n, epoch, .. } = *flush;
            if !table.is_draining(wanted.keyspace) && !table.is_deleted(wanted.keyspace) {
                out.push(wanted.reply(false));
                return false;
            }
            let knows = |node: NodeId| members.seen(node).is_some_and(|seen| seen.vitals.epoch >= epoch);
            let is_covered = |sector| {
                let majority =
                    Majority::new(table.slots(SectorId(sector), n), |it| table.is_lost(it), planted);
                majority.decides(majority.select(knows), 0)
            };
            if flush.safe_at.is_none() && (0..=u16::MAX).take(table.sectors.len()).all(is_covered) {
                // The margin is for clocks that run at other rates.
                flush.safe_at = Some(now.after_ms(FLUSH_GRACE_MS + FLUSH_GRACE_MS / 4));
            }
            let is_safe = flush.safe_at.is_some_and(|at| at <= now)
                || table.present().all(|(node, _)| knows(node) || table.is_lost(node));
            out.extend(is_safe.then(|| wanted.reply(true)));
            !is_safe && now < flush.until
        });
    }
}

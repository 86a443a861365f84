//! Releases the loans that are final. A release starts in the same run as its session's next command, and so shares
//! that command's batch. The session's replies wait for it. One that fails is left to [`settle`](crate::redis::settle).

use super::super::state::Context;
use super::{Lender, Loan};
use crate::redis::run::{Database, Job, JobId, Outcome};
use crate::redis::settle::{Basis, Settlement};
use gtstore_protocol::types::ConnId;
use gtstore_protocol::wire::local;
use gtstore_values::loans::Verdict;
use gtstore_values::reply::Reply;

/// The releases of one job, which are for one session and one keyspace.
#[derive(Debug)]
pub(super) struct Releases {
    conn: ConnId,
    settlements: Vec<Settlement>,
}

impl Lender {
    /// The connection in the ids of the jobs with releases. No session has it.
    pub(in super::super) const CONN: ConnId = ConnId(local::CONN.0 - 2);

    /// Takes the outcome of such a job, and returns the connection that has waited for it.
    pub(in super::super) fn on_released(&mut self, number: u64, outcome: Outcome) -> Option<ConnId> {
        let Releases { conn, settlements } = self.releases.try_remove(number as usize)?;
        let done = match outcome {
            Outcome::Commands(_, replies) => replies.take_while(|it| !matches!(it, Reply::Error(_))).count(),
            Outcome::Reply(_) | Outcome::Watched(_) | Outcome::Last(_) => 0,
        };
        self.settlements.extend(settlements.into_iter().skip(done));
        Some(conn)
    }
}

/// Starts a job for the releases of these loans, which must be of one keyspace.
pub(super) fn start(cx: &mut Context<'_>, loans: impl Iterator<Item = Loan>) {
    let release =
        |it: Loan| Settlement::new(it.place, Verdict::Release(it.serial), Basis::Session, cx.now.mono);
    let settlements = Vec::from_iter(loans.map(release));
    let keyspace = settlements.first().and_then(|it| cx.host.table()?.keyspaces.get(&it.place.keyspace));
    let Some(keyspace) = keyspace.filter(|keyspace| !keyspace.is_draining()) else { return };
    let mut commands = cx.shared.spare_commands();
    settlements.iter().for_each(|settlement| commands.push(&settlement.call()));
    let number = cx.shared.lender.releases.insert(Releases { conn: cx.session.conn, settlements }) as u64;
    let job = Job::Commands(Database::named(&keyspace.name), commands);
    cx.shared.jobs.push((JobId { conn: Lender::CONN, number }, job));
    cx.session.loans.releasing += 1;
}

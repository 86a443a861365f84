//! Chooses the backup that a restore uses. It never guesses between clusters, and uses a partial backup only with
//! `--partial`.

use super::restore::{Restore, Users};
use super::runs::Runs;
use super::{gaps_of, short_id};
use crate::exit::{Exit, Failure};
use gtstore_backup::{Head, History, Listed, Tail};
use gtstore_protocol::text::{counted, utc};
use gtstore_server::console::say;

/// Returns the number of the backup that was asked for, or else of the latest, provided that all are of one cluster.
/// After a cluster is lost, the latest scheduled backup may be of its new, empty replacement at the same address.
pub(super) fn run(runs: &Runs, asked: &Restore) -> Result<u64, Failure> {
    if let Some(number) = asked.run {
        return Ok(number);
    }
    let catalog = runs.catalog();
    let latest = runs.latest().unwrap_or_default();
    if catalog.histories.len() <= 1 {
        let others = catalog.unknown.iter().filter(|_| runs.head(latest).is_ok());
        others.for_each(|error| say(format_args!("warning: {error}")));
        return Ok(latest);
    }
    let candidates = catalog.histories.iter().flat_map(|history| {
        let (last, complete) = (history.runs.last(), history.last_complete());
        complete.filter(|it| Some(it.number) != last.map(|it| it.number)).into_iter().chain(last)
    });
    let lines: String = candidates.map(|run| format!("\n  {}", describe(run))).collect();
    let text = format!(
        "{} has runs of {} clusters; choose one with --run N. The last runs of each are:{lines}",
        runs.name,
        catalog.histories.len()
    );
    Err(Failure::new(Exit::Conflict, text).followed_by("Nothing was written."))
}

/// Describes which of the requested keyspaces and users the backup lacks, and names the last backups that have them.
/// Returns `None` if nothing requested is missing.
pub(super) fn shortfall(runs: &Runs, head: &Head, tail: &Tail, asked: &Restore) -> Option<String> {
    tail.gaps.as_ref()?;
    // The cluster's other backups are read only to suggest where the missing data can be found. If none of them can be
    // read, go on with an empty history, so that this backup is still reported as partial.
    let history = runs.catalog().histories.into_iter().find(|it| it.cluster == head.cluster);
    let history = history.unwrap_or(History { cluster: head.cluster, runs: Vec::new() });
    let elsewhere = |run: Option<&Listed>, options: &str| match run {
        Some(run) => {
            format!("restore --run {} {options} for the state of {}", run.number, utc(run.head.at.0))
        }
        None => "no other run can make up for that".to_owned(),
    };
    let mut lines = String::new();
    for saved in head.keyspaces.iter().filter(|saved| tail.lacks(saved.id) && asked.wants(saved)) {
        let (name, last) = (&saved.name, history.last_with(|it| it.name == saved.name));
        let remedy = elsewhere(last, &format!("-k {name}"));
        lines += &format!("\n  keys of {name:?} may be missing or outdated; {remedy}");
    }
    if tail.lacks_users() && asked.users != Users::Without {
        lines +=
            &format!("\n  the users are missing; {}", elsewhere(history.last_with_users(), "--users-only"));
    }
    (!lines.is_empty()).then_some(lines)
}

fn describe(Listed { number, head, tail }: &Listed) -> String {
    let contents = tail.as_ref().map_or("damaged".to_owned(), |tail| {
        let gaps = gaps_of(head, tail).map(|gaps| format!(", partial: {gaps}"));
        counted(tail.keys(), "key") + &gaps.unwrap_or_default()
    });
    format!("run {number}: cluster {} as of {}, {contents}", short_id(head.cluster), utc(head.at.0))
}

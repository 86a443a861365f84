//! `backup restore`: checks the whole backup, fills hidden keyspaces from it, and then gives them their names.

use super::inspect::check;
use super::runs::Runs;
use super::staging::{Stage, Staging};
use super::writing::Writing;
use super::{Meter, choice, logins};
use crate::exit::{CommandResult, Exit, Failure};
use crate::limits::CLOCK_WAIT_MS;
use crate::output::{Output, cells, joined, object};
use crate::{credentials, interrupt};
use gtstore_backup::{Chain, Head, Restored, Restoring, SavedKeyspace, Tail};
use gtstore_client::{Key, Store, Target, WallMs};
use gtstore_protocol::mutant::Planted;
use gtstore_protocol::text::{counted, quoted, utc};
use gtstore_protocol::wire::hello::BACKUPS;
use gtstore_server::console::say;
use serde_json::Value;
use signal_hook::consts::SIGTERM;
use std::fs::File;
use std::time::{Duration, Instant};

pub(crate) struct Restore {
    /// A directory, a file, or `-`.
    pub(crate) source: String,
    pub(crate) run: Option<u64>,
    pub(crate) keyspace: Option<String>,
    /// From `--as`: the name under which `keyspace` is restored.
    pub(crate) name: Option<String>,
    pub(crate) prefix: Key,
    pub(crate) users: Users,
    /// From `--merge`: the keyspace `default` may already have keys, and gets only the keys that it lacks.
    pub(crate) merges: bool,
    pub(crate) takes_partial: bool,
    pub(crate) is_quiet: bool,
}

/// Whether a restore adds the saved users.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Users {
    Without,
    With,
    /// Only the users are restored, and no keyspace.
    Only,
}

impl Restore {
    pub(super) fn wants(&self, saved: &SavedKeyspace) -> bool {
        self.users != Users::Only && self.keyspace.as_ref().is_none_or(|name| *name == saved.name)
    }
}

/// What a restore has done.
struct Done<'a> {
    run: u64,
    head: &'a Head,
    keyspaces: Vec<(&'a str, Restored)>,
    users: Option<u64>,
    /// Describes the requested keyspaces and users that the backup lacks, if any.
    shortfall: Option<String>,
}

pub(crate) fn restore(store: &mut Store, out: &mut Output<'_>, asked: &Restore) -> CommandResult {
    interrupt::catch()?;
    interrupt::catch_also(SIGTERM)?;
    let (began, runs) = (Instant::now(), Runs::open(&asked.source)?);
    let run = choice::run(&runs, asked)?;
    let (head, tail) = check(&runs, run, asked.is_quiet).map_err(|error| {
        let advice = if runs.numbers().count() > 1 {
            " `gtstore backup verify` names the runs that are whole."
        } else {
            ""
        };
        Failure::from(error).followed_by(&format!("Nothing was written.{advice}"))
    })?;
    let shortfall = choice::shortfall(&runs, &head, &tail, asked);
    if let Some(lines) = shortfall.as_ref().filter(|_| !asked.takes_partial) {
        let advice =
            "Nothing was written. Add --partial to restore what it has, or choose a keyspace with -k NAME.";
        return Err(Failure::new(Exit::Conflict, format!("run {run} is partial:{lines}")).followed_by(advice));
    }
    let mut stagings = plan(store, asked, &head, &tail)?;
    let now = time_after(store, &head, &stagings)?;
    let adds_users = asked.users != Users::Without && !tail.lacks_users();
    let saved = adds_users.then(|| logins::read(store, head.logins.clone())).transpose()?;
    let total = stagings.iter().map(|staging| tail.of(staging.saved).keys).sum();
    let meter = Meter::new("restoring", total, asked.is_quiet);
    let restored = fill(store, runs.chain(run)?, &mut stagings, (&asked.prefix, now), meter)
        .map_err(|failure| give_up(store, &stagings, failure, adds_users))?;
    let users = saved.map(|saved| logins::apply(store, &saved)).transpose().map_err(|failure| {
        failure.followed_by("All keys are restored. Add the remaining users with --users-only.")
    })?;
    note_left_out(&head, asked);
    let keyspaces = stagings.iter().map(|it| &it.name[..]).zip(restored).collect();
    report(out, &Done { run, head: &head, keyspaces, users, shortfall }, began)
}

fn note_left_out(head: &Head, asked: &Restore) {
    if !head.prepared.is_empty() {
        say(format_args!(
            "note: the backup lacks the prepared transactions {}",
            joined(&head.prepared, ", ")
        ));
    }
    if head.logins.is_some() && asked.users == Users::Without && asked.keyspace.is_none() {
        say("note: the run also has users and tokens; the same command with --users-only adds them");
    }
}

/// Decides where each keyspace is restored to, without changing anything.
fn plan(store: &mut Store, asked: &Restore, head: &Head, tail: &Tail) -> Result<Vec<Staging>, Failure> {
    let table = store.table(Target::Manager)?;
    if !store.servers_have(BACKUPS) {
        return Err(Failure::error("the servers are of a release without backups; upgrade them"));
    }
    if let Some(name) =
        asked.keyspace.as_ref().filter(|&name| head.keyspaces.iter().all(|it| it.name != *name))
    {
        let names = joined(head.keyspaces.iter().map(|it| &it.name), ", ");
        return Err(Failure::new(
            Exit::NotFound,
            format!("the backup has no keyspace {name:?}; it has {names}"),
        ));
    }
    let (mut stagings, mut conflict, mut others) = (Vec::new(), None, Vec::new());
    for saved in head.keyspaces.iter().filter(|saved| asked.wants(saved)) {
        match Staging::plan(store, &table, (head, tail), saved, asked) {
            Err(failure) if failure.exit == Exit::Conflict && conflict.is_none() => conflict = Some(failure),
            Err(failure) if failure.exit == Exit::Conflict => others.push(&saved.name),
            planned => stagings.extend(planned?),
        }
    }
    match conflict {
        None => Ok(stagings),
        Some(failure) if others.is_empty() => Err(failure),
        Some(failure) => Err(failure.followed_by(&format!("Also refused: {}.", joined(others, ", ")))),
    }
}

/// Returns the cluster's time, and waits briefly if that is before the backup's snapshot. Strong keys must be restored
/// after that time: a lock that was free then has no key in the backup, yet its next holder must get a higher fencing
/// number.
fn time_after(store: &mut Store, head: &Head, stagings: &[Staging]) -> Result<WallMs, Failure> {
    let now = store.contact()?.stamp.wall();
    let behind_ms = head.at.0.saturating_sub(now.0);
    if behind_ms > CLOCK_WAIT_MS && stagings.iter().any(|staging| staging.saved.is_strong()) {
        return Err(Failure::error(format!(
            "the cluster's time is {}, and the backup is of {}, so versions would go back. Set the clocks right. \
             Nothing was written",
            utc(now.0),
            utc(head.at.0)
        )));
    }
    interrupt::sleep(Duration::from_millis(behind_ms.min(CLOCK_WAIT_MS))).map(|()| now)
}

/// Writes the entries, and publishes the keyspaces. Returns what was restored into each keyspace.
fn fill(
    store: &mut Store,
    mut chain: Chain<File>,
    stagings: &mut [Staging],
    (prefix, now): (&Key, WallMs),
    mut meter: Meter,
) -> Result<Vec<Restored>, Failure> {
    stagings.iter_mut().try_for_each(|staging| staging.begin(store))?;
    let (mut restored, mut next, mut seen) = (Vec::<Restored>::new(), chain.next_entry()?, 0);
    let mut writing = Writing::new(store);
    for staging in stagings.iter_mut() {
        let (mut restoring, before) =
            (Restoring::new(staging.destination(), now, Planted::NONE), sum(&restored).keys);
        while let Some(entry) = next.take_if(|entry| entry.keyspace <= staging.saved) {
            seen += u64::from(entry.keyspace == staging.saved && !entry.is_page());
            if entry.keyspace == staging.saved && entry.owner().starts_with(prefix) {
                if staging.is_in_place() {
                    staging.stage = Stage::HalfFilled;
                }
                restoring.add(entry, &mut writing)?;
            } else {
                restoring.pass_entry(&mut writing)?;
            }
            meter.count(|| (before + restoring.keys(), seen))?;
            next = chain.next_entry()?;
        }
        restored.push(restoring.finish(&mut writing)?);
        if staging.stage == Stage::HalfFilled {
            staging.stage = Stage::Published;
        }
    }
    stagings.iter_mut().for_each(Staging::note_filled);
    // Publishing fails with a conflict if a client has taken the keyspace's name during the restore. Publish the other
    // keyspaces anyway, and report the conflicts at the end.
    let mut conflict: Option<Failure> = None;
    for staging in stagings {
        match staging.publish(store) {
            Err(failure) if failure.exit == Exit::Conflict => {
                conflict = Some(conflict.map_or(failure.clone(), |first| first.followed_by(&failure.text)));
            }
            published => published?,
        }
    }
    conflict.map_or(Ok(restored), Err)
}

/// Removes the half-filled keyspaces of a failed restore, and adds to the failure what remains and what to do next.
fn give_up(store: &Store, stagings: &[Staging], mut failure: Failure, adds_users: bool) -> Failure {
    // Use a new client. The old one would continue the calls in flight, and waits for no reply after Ctrl-C.
    if let Ok(mut store) = Store::open_with(store.options().clone(), credentials::current()) {
        stagings.iter().for_each(|staging| staging.abandon(&mut store));
    }
    failure.cause = None;
    let left = |Staging { name, hidden, stage, .. }: &Staging| match stage {
        Stage::Planned | Stage::Hidden(_) => None,
        Stage::HalfFilled => Some(format!("The keyspace {name:?} may have a part of its keys.")),
        Stage::Filled(_) => Some(format!(
            "The keyspace {name:?} is restored whole as {hidden:?}. If `gtstore keyspace list` still shows that, \
             name it with `gtstore keyspace rename {hidden} NAME`."
        )),
        Stage::Published => Some(format!("The keyspace {name:?} is restored whole.")),
    };
    let mut lines: Vec<String> = stagings.iter().filter_map(left).collect();
    let is_unpublished =
        |it: &Staging| it.is_in_place() || matches!(it.stage, Stage::Planned | Stage::Hidden(_));
    let next = match stagings.iter().all(is_unpublished) {
        _ if lines.is_empty() => "No keyspace is half restored, and the command can be repeated.",
        true => "Repeat the command with --merge, which keeps all that clients have written to \"default\".",
        false if adds_users => "Restore any other keyspace with -k NAME, and the users with --users-only.",
        false => "Restore any other keyspace with -k NAME.",
    };
    lines.push(next.to_owned());
    failure.followed_by(&lines.join("\n"))
}

fn sum<'a>(all: impl IntoIterator<Item = &'a Restored>) -> Restored {
    let add = |sum: Restored, it: &Restored| Restored {
        keys: sum.keys + it.keys,
        expired: sum.expired + it.expired,
        ..sum
    };
    all.into_iter().fold(Restored::default(), add)
}

/// Prints what was restored, and fails if that is not all that was asked for.
fn report(out: &mut Output<'_>, done: &Done<'_>, began: Instant) -> CommandResult {
    let Done { run, head, keyspaces, users, shortfall } = done;
    let (all, seconds) = (sum(keyspaces.iter().map(|(_, it)| it)), began.elapsed().as_secs_f64());
    let word = if shortfall.is_none() { "OK" } else { "PARTIAL" };
    let users_text = users.map(|users| format!(" and {}", counted(users, "user"))).unwrap_or_default();
    let mut text = format!(
        "{word}, restored {}{users_text} as of {} ({seconds:.1} s)\n",
        counted(all.keys, "key"),
        utc(head.at.0)
    );
    for (name, Restored { keys, expired, existing, .. }) in keyspaces {
        let more =
            |count: u64, why: &str| if count > 0 { format!("; {count} more {why}") } else { String::new() };
        let (expired, existing) = (more(*expired, "had expired"), more(*existing, "were there already"));
        text += &format!("  {name}: {}{expired}{existing}\n", counted(*keys, "key"));
    }
    let keyspace = |&(name, Restored { keys, expired, existing, .. }): &(&str, Restored)| {
        let (keys, expired, existing) = (keys.into(), expired.into(), existing.into());
        Value::from(object([
            ("name", name.into()),
            ("keys", keys),
            ("expired", expired),
            ("existing", existing),
        ]))
    };
    let json = object([
        ("run", (*run).into()),
        ("at_ms", head.at.0.into()),
        ("keys", all.keys.into()),
        ("expired", all.expired.into()),
        ("keyspaces", keyspaces.iter().map(keyspace).collect()),
        ("users", (*users).into()),
        ("complete", shortfall.is_none().into()),
        ("seconds", seconds.into()),
    ]);
    out.report(&text, &[cells(&[&word, run, &head.at.0, &all.keys, &all.expired])], json)?;
    verdict(done)
}

fn verdict(Done { run, keyspaces, shortfall, .. }: &Done<'_>) -> CommandResult {
    let crowded: String = keyspaces
        .iter()
        .flat_map(|(name, it)| it.crowded.iter().map(move |key| format!("\n  {} in {name}", quoted(key))))
        .collect();
    let crowded = (!crowded.is_empty())
        .then(|| format!("these keys had more siblings than clients can write, and lack some:{crowded}"));
    let exit = if shortfall.is_some() { Exit::Partial } else { Exit::Conflict };
    let partial = shortfall.as_ref().map(|lines| format!("run {run} is partial:{lines}"));
    let text = joined(partial.into_iter().chain(crowded), "\n");
    if text.is_empty() { Ok(()) } else { Err(Failure::new(exit, text)) }
}

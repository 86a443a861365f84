//! `backup restore`: checks the whole backup, fills hidden keyspaces from it, and then gives them their names.

use super::inspect::check;
use super::runs::Runs;
use super::staging::{Stage, Staging, copies_max};
use super::{Meter, heed_interrupt, logins};
use crate::exit::{CommandResult, Exit, Failure};
use crate::limits::{CLOCK_WAIT_MS, RESTORE_IN_FLIGHT};
use crate::output::{Output, cells, joined, object};
use crate::{credentials, interrupt};
use gtstore_backup::{Chain, Error, Head, Restored, Restoring, Tail, Writes};
use gtstore_client::{Call, Key, Outcome, Store, Target, WallMs};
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
    /// The name that this keyspace gets.
    pub(crate) name: Option<String>,
    pub(crate) prefix: Key,
    pub(crate) with_users: bool,
    pub(crate) is_quiet: bool,
}

/// Makes the writes of a restore.
struct Writing<'a>(&'a mut Store);

pub(crate) fn restore(store: &mut Store, out: &mut Output<'_>, asked: &Restore) -> CommandResult {
    interrupt::catch()?;
    interrupt::catch_also(SIGTERM)?;
    let (began, runs) = (Instant::now(), Runs::open(&asked.source)?);
    let number = asked.run.or(runs.latest()).unwrap_or_default();
    let (head, tail) = check(&runs, number, asked.is_quiet).map_err(|error| {
        let advice = if runs.numbers().count() > 1 {
            " `gtstore backup verify` names the runs that are whole."
        } else {
            ""
        };
        Failure::from(error).followed_by(&format!("Nothing was written.{advice}"))
    })?;
    let mut stagings = plan(store, asked, &head, &tail)?;
    let now = time_after(store, &head, &stagings)?;
    let changes = asked.with_users.then(|| logins::plan(store, head.logins.clone(), now)).transpose()?;
    let total = stagings.iter().map(|staging| tail.of(staging.saved).keys).sum();
    let meter = Meter::new("restoring", total, asked.is_quiet);
    let restored = fill(store, runs.chain(number)?, &mut stagings, (&asked.prefix, now), meter)
        .map_err(|failure| give_up(store, &stagings, failure))?;
    let users = changes.map(|changes| logins::apply(store, changes)).transpose().map_err(|failure| {
        failure.followed_by("All keys are restored. `gtstore user list` shows the users that are.")
    })?;
    if !head.prepared.is_empty() {
        say(format_args!(
            "note: the backup lacks the prepared transactions {}",
            joined(&head.prepared, ", ")
        ));
    }
    let named: Vec<(&str, Restored)> = stagings.iter().map(|it| &it.name[..]).zip(restored).collect();
    report(out, (number, &head), &named, users, began)?;
    let crowded = named
        .iter()
        .flat_map(|(name, it)| it.crowded.iter().map(move |key| format!("\n  {} in {name}", quoted(key))));
    let crowded: String = crowded.collect();
    let text = format!("these keys had more siblings than clients can write, and lack some:{crowded}");
    if crowded.is_empty() { Ok(()) } else { Err(Failure::new(Exit::Conflict, text)) }
}

/// Where each keyspace goes. Nothing is changed.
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
    let mut stagings = Vec::new();
    for saved in
        head.keyspaces.iter().filter(|it| asked.keyspace.as_ref().is_none_or(|name| *name == it.name))
    {
        let name = asked.name.as_ref().unwrap_or(&saved.name);
        stagings.extend(Staging::plan(
            store,
            &table,
            (saved, head.limits_of(saved.id), tail.of(saved.id).keys > 0),
            name,
        )?);
        let copies = copies_max(&table, name);
        if saved.settings.n > copies {
            say(format_args!(
                "note: the keyspace {name:?} had {} copies, and this cluster has {copies}",
                saved.settings.n
            ));
        }
    }
    Ok(stagings)
}

/// The cluster's time. For strong keys it must be after the cut: a lock that was free then has no key in the backup,
/// and its next holder must get a higher fencing number all the same.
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

/// Writes the entries, and publishes the keyspaces. Returns what each has got.
fn fill(
    store: &mut Store,
    mut chain: Chain<File>,
    stagings: &mut [Staging],
    (prefix, now): (&Key, WallMs),
    mut meter: Meter,
) -> Result<Vec<Restored>, Failure> {
    stagings.iter_mut().try_for_each(|staging| staging.begin(store))?;
    let (mut restored, mut next, mut seen) = (Vec::<Restored>::new(), chain.next_entry()?, 0);
    for staging in stagings.iter_mut() {
        let (mut restoring, before) = (Restoring::new(&staging.hidden, now), sum(&restored).keys);
        while let Some(entry) = next.take_if(|entry| entry.keyspace <= staging.saved) {
            seen += u64::from(entry.keyspace == staging.saved && !entry.is_page());
            if entry.keyspace == staging.saved && entry.owner().starts_with(prefix) {
                if staging.is_in_place() {
                    staging.stage = Stage::HalfFilled;
                }
                restoring.add(entry, &mut Writing(store))?;
            }
            meter.count(|| (before + restoring.keys(), seen))?;
            next = chain.next_entry()?;
        }
        restored.push(restoring.finish(&mut Writing(store))?);
        if staging.stage == Stage::HalfFilled {
            staging.stage = Stage::Published;
        }
    }
    stagings.iter_mut().try_for_each(|staging| staging.publish(store))?;
    Ok(restored)
}

/// Removes what a failed restore has made, and says what is left of it.
fn give_up(store: &Store, stagings: &[Staging], failure: Failure) -> Failure {
    // The store would go on with the calls that were in flight, and waits for nothing after Ctrl-C.
    if let Ok(mut store) = Store::open_with(store.options().clone(), credentials::current()) {
        stagings.iter().for_each(|staging| staging.abandon(&mut store));
    }
    let at = |stage| {
        joined(stagings.iter().filter(|it| it.stage == stage).map(|it| format!("{:?}", it.name)), ", ")
    };
    let left = match (at(Stage::HalfFilled), at(Stage::Published)) {
        (half, _) if !half.is_empty() => format!(
            "The keyspace {half} may have a part of its keys. Before you repeat the command, empty it with \
             `gtstore del --all`, which also deletes what clients have written there."
        ),
        (_, whole) if !whole.is_empty() => {
            format!("Restored whole: {whole}. Restore the other keyspaces with -k NAME.")
        }
        _ => "No keyspace is half restored, and the command can be repeated.".to_owned(),
    };
    Failure { cause: None, ..failure.followed_by(&left) }
}

impl Writes for Writing<'_> {
    fn call_all(&mut self, calls: Vec<Call>) -> Result<Vec<Outcome>, Error> {
        let outcomes =
            self.0.insisting(|store| store.many_within(RESTORE_IN_FLIGHT, calls, |_, call| call, Ok));
        heed_interrupt().map(|()| outcomes)
    }
}

fn sum<'a>(all: impl IntoIterator<Item = &'a Restored>) -> Restored {
    let add = |sum: Restored, it: &Restored| Restored {
        keys: sum.keys + it.keys,
        expired: sum.expired + it.expired,
        ..sum
    };
    all.into_iter().fold(Restored::default(), add)
}

fn report(
    out: &mut Output<'_>,
    (number, head): (u64, &Head),
    named: &[(&str, Restored)],
    users: Option<u64>,
    began: Instant,
) -> CommandResult {
    let (all, seconds) = (sum(named.iter().map(|(_, it)| it)), began.elapsed().as_secs_f64());
    let users_text = users.map(|users| format!(" and {}", counted(users, "user"))).unwrap_or_default();
    let mut text = format!(
        "OK, restored {}{users_text} as of {} ({seconds:.1} s)\n",
        counted(all.keys, "key"),
        utc(head.at.0)
    );
    for (name, Restored { keys, expired, .. }) in named {
        let expired = if *expired > 0 { format!("; {expired} more had expired") } else { String::new() };
        text += &format!("  {name}: {}{expired}\n", counted(*keys, "key"));
    }
    let keyspace = |&(name, ref it): &(&str, Restored)| {
        Value::from(object([("name", name.into()), ("keys", it.keys.into()), ("expired", it.expired.into())]))
    };
    let json = object([
        ("run", number.into()),
        ("at_ms", head.at.0.into()),
        ("keys", all.keys.into()),
        ("expired", all.expired.into()),
        ("keyspaces", named.iter().map(keyspace).collect()),
        ("users", users.into()),
        ("seconds", seconds.into()),
    ]);
    out.report(&text, &[cells(&[&"OK", &number, &head.at.0, &all.keys, &all.expired])], json)
}

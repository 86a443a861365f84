//! `gtstore mirror` and `gtstore mirror promote`. The crate `gtstore-mirror` has their logic.
//!
//! | file | owns |
//! |---|---|
//! | this one | the login at the target, and the keyspaces that it lacks |
//! | `sockets` | the calls and watches of a mirror |
//! | `voice` | the mirror's messages on standard error |
//! | `metrics` | the lag and the counts |
//! | `reports` | reporting the lag and the counts to the source |
//! | `promote` | the switch-over, and its output |
//! | `shortfall` | a copy that has fewer replicas than the target's other keyspaces |

mod metrics;
mod promote;
mod reports;
mod shortfall;
mod sockets;
mod voice;

pub(crate) use promote::{Promote, promote};

use crate::ask::keyspace_name;
use crate::certs::expiry::warn_of_expiry;
use crate::cluster::creation::{self, Original};
use crate::deletion;
use crate::exit::{CommandResult, Exit, Failure, warn};
use crate::{interrupt, suggest};
use gtstore_client::{Credentials, Error, Reason, Store, StoreOptions, Target};
use gtstore_mirror::limits::{LEASE_MS, PAUSE_MS, Sizes};
use gtstore_mirror::{RECORDS, Settings};
use gtstore_net::{clock, random};
use gtstore_protocol::client::{Call, Item};
use gtstore_protocol::limits::REQUEST_TTL_MS;
use gtstore_protocol::mutant::Planted;
use gtstore_protocol::ring::{
    KeyspaceChoice, KeyspaceLimits, Level, LimitsChoice, Placement, SettingsChoice, Table,
};
use gtstore_protocol::types::KeyspaceId;
use gtstore_server::console::say;
use metrics::Metrics;
use shortfall::Shortfall;
use signal_hook::consts::SIGTERM;
use sockets::Sockets;
use std::path::Path;
use std::time::Duration;
use voice::Voice;

pub(crate) struct Mirror {
    /// The seed addresses of the target cluster.
    pub(crate) to: String,
    /// The name of the keyspace at the target, if it differs from the source's.
    pub(crate) name: Option<String>,
    pub(crate) tls: Option<String>,
    pub(crate) user: Option<String>,
    pub(crate) metrics: Option<String>,
    pub(crate) replaces: bool,
    pub(crate) is_quiet: bool,
}

pub(crate) fn mirror(source: &mut Store, asked: &Mirror) -> CommandResult {
    let metrics = Metrics::start(asked.metrics.as_deref())?;
    let (name, timeout_ms) = (keyspace_name(source.options()).to_owned(), source.options().timeout_ms);
    let settings = Settings {
        copy: asked.name.clone().unwrap_or_else(|| name.clone()),
        source: name,
        replaces: asked.replaces,
        timeout_ms: if timeout_ms == 0 { REQUEST_TTL_MS } else { timeout_ms },
        sizes: Sizes::USUAL,
        planted: Planted::NONE,
    };
    // A signal does not interrupt the calls of this store, so that the mirror learns their outcomes and can release its
    // lock.
    let options =
        StoreOptions { keyspace: settings.copy.clone(), timeout_ms, ..StoreOptions::new(&asked.to) };
    let mut target = Store::open_with(options, credentials(asked)?)?;
    prepare(source, &mut target, &settings, asked.is_quiet)?;
    if asked.replaces {
        deletion::announce(&mut target, credentials(asked)?, b"")?;
    }
    reports::start(source, asked, &settings.copy, &metrics.figures)?;
    interrupt::catch()?;
    interrupt::catch_also(SIGTERM)?;
    let voice = Voice::new(&settings, &metrics.figures, asked.is_quiet);
    Err(failure_of(gtstore_mirror::mirror(
        &mut Sockets::new(source, target, voice, random::id()?),
        &settings,
    )))
}

fn failure_of(error: gtstore_mirror::Error) -> Failure {
    use gtstore_mirror::Error::{Call, Changed, Conflict, Interrupted, NoCopy};
    match error {
        Call(error) => error.into(),
        Changed(text) | Conflict(text) => Failure::new(Exit::Conflict, text),
        NoCopy(text) => Failure::new(Exit::NotFound, text),
        Interrupted => Failure::new(Exit::Interrupted, "interrupted"),
    }
}

fn credentials(asked: &Mirror) -> Result<Credentials, Failure> {
    let variable = |name| std::env::var(name).ok().filter(|value: &String| !value.is_empty());
    let credentials = asked.tls.as_ref().map(Credentials::from_dir).transpose()?.unwrap_or_default();
    if let Some(dir) = &asked.tls {
        warn_of_expiry(Path::new(dir));
    }
    Ok(match (&asked.user, variable("GTSTORE_TO_PASSWORD"), variable("GTSTORE_TO_TOKEN")) {
        (Some(user), Some(password), _) => credentials.with_password(user, password),
        (Some(_), None, _) => return Err(Failure::usage_of("mirror", "--to-user needs GTSTORE_TO_PASSWORD")),
        (None, _, Some(token)) => credentials.with_token(token),
        (None, _, None) => credentials,
    })
}

/// Checks the names, and makes the keyspaces that the target lacks.
fn prepare(
    source: &mut Store,
    target: &mut Store,
    Settings { source: from, copy, .. }: &Settings,
    is_quiet: bool,
) -> CommandResult {
    let table = source.table(Target::Any)?;
    let (id, keyspace) = table.keyspace(from).ok_or_else(|| suggest::keyspace(&table, from))?;
    let at_target = |error| Failure::of("the target", &error);
    let there = target.table(Target::Any).map_err(at_target)?;
    if there.cluster_id == table.cluster_id && copy == from {
        let text = "the target is this cluster; name another with --to, or another keyspace with --as";
        return Err(Failure::usage_of("mirror", text));
    }
    if copy == RECORDS {
        return Err(Failure::usage_of(
            "mirror",
            &format!("the copy cannot be {copy:?}; name another with --as"),
        ));
    }
    if there.keyspace(copy).is_none() {
        let original = Original {
            id,
            keyspace,
            limits: table.limits_of(id),
            placement: table.placement_of(id),
            lost_pops: table.lost_pops_of(id),
            reads: table.reads_of(id),
            level: table.level,
        };
        let inherited = original.choice(copy, &there);
        let choice = KeyspaceChoice {
            limits: limits_of_copy(&table, id),
            lost_pops: inherited.lost_pops.filter(|_| there.level >= Level::TWELVE),
            reads: inherited.reads.filter(|_| there.level >= Level::TWELVE),
            ..inherited
        };
        let placement = create(target, Item::new(copy, "?"), choice).map_err(at_target)?;
        let has = keyspace.settings.n;
        if let Some(gets) = choice.settings.n.filter(|&n| n != has && !is_quiet) {
            say(format_args!(
                "note: {copy:?} gets the target's number of copies, {gets}; the source has {has}"
            ));
        }
        creation::place(target, copy, copy, placement)?;
    }
    if let Some(shortfall) = Shortfall::of(&there, copy) {
        warn(format_args!(
            "{shortfall}. A promotion adds the others; to add them now, run {}",
            shortfall.remedy()
        ));
    }
    if there.keyspace(RECORDS).is_none() {
        create_records(target, copy).map_err(at_target)?;
    }
    Ok(())
}

/// Creates the keyspace of the mirrors' records, and waits until the record of `copy` can be read.
fn create_records(target: &mut Store, copy: &str) -> Result<(), Error> {
    let settings = SettingsChoice { strong: true, ..SettingsChoice::default() };
    let choice = KeyspaceChoice { settings, ..KeyspaceChoice::default() };
    create(target, Item::new(RECORDS, copy.to_owned()), choice).map(drop)
}

/// Creates the keyspace that `item` names, and waits until a read of `item` finds that keyspace. Returns the
/// placement that it is to get.
fn create(store: &mut Store, item: Item, choice: KeyspaceChoice) -> Result<Placement, Error> {
    let placement = creation::create(store, &item.keyspace, &item.keyspace, choice)?;
    let (get, until) = (Call::Get { item }, clock::mono().after_ms(LEASE_MS.into()));
    while store.call(get.clone()).is_err_and(|error| error.reason == Some(Reason::UnknownKeyspace))
        && clock::mono() < until
    {
        std::thread::sleep(Duration::from_millis(PAUSE_MS));
    }
    Ok(placement)
}

/// The limits for a new copy. It gets the source's limit on value size if that is above the default. It gets no lower
/// limit and no bound on its size, with which it would refuse or evict keys that the source has.
fn limits_of_copy(table: &Table, source: KeyspaceId) -> LimitsChoice {
    let bytes_max = table.limits_of(source).value_bytes_max.max(KeyspaceLimits::DEFAULT.value_bytes_max);
    LimitsChoice { value_bytes_max: Some(bytes_max), ..LimitsChoice::default() }
}

//! The thread that reports the mirror's progress to a few nodes of the source, for the web console.
//!
//! The mirror never waits for it, and a report that fails is dropped.

use super::Mirror;
use super::metrics::Figures;
use crate::ask::{ask_status, keyspace_name};
use crate::direct::Direct;
use crate::exit::CommandResult;
use crate::interrupt;
use gtstore_admin::servers::Endpoint;
use gtstore_admin::survey::REPLY_TIMEOUT_MS;
use gtstore_client::{Store, StoreOptions};
use gtstore_protocol::limits::activity::MIRROR_REPORT_MS;
use gtstore_protocol::wire::activity::{ActivityReply, Ask, Mirroring};
use gtstore_protocol::wire::hello::Server;
use gtstore_protocol::wire::operator::OperatorRequest;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Weak};
use std::time::Duration;

/// How many nodes get each report.
const NODES: usize = 3;

/// Starts the reporting thread. It ends when the mirror drops its metrics, `figures`.
pub(super) fn start(source: &Store, asked: &Mirror, copy: &str, figures: &Arc<Figures>) -> CommandResult {
    let (options, figures) = (source.options().clone(), Arc::downgrade(figures));
    let (keyspace, target) = (keyspace_name(&options).to_owned(), asked.to.clone());
    let mirror = Mirroring { keyspace, target, copy: copy.to_owned(), ..Mirroring::default() };
    std::thread::Builder::new().spawn(move || {
        while report(&options, &mirror, &figures).is_err() && figures.strong_count() > 0 {
            std::thread::sleep(Duration::from_millis(MIRROR_REPORT_MS));
        }
    })?;
    Ok(())
}

/// Sends progress reports to the source's nodes, until a request fails or the mirror ends. It reports only while this
/// process is the active mirror, which is the one that holds the mirror's lock.
fn report(options: &StoreOptions, mirror: &Mirroring, figures: &Weak<Figures>) -> CommandResult {
    let mut store = interrupt::open_store(options.clone())?;
    let mut direct = Direct::new(ask_status(&mut store)?.cluster_id)?;
    let read = |it: Arc<Figures>| (it.is_active.load(Relaxed), it.lag_us(), it.keys.load(Relaxed));
    while let Some((is_active, lag_us, keys)) = figures.upgrade().map(read) {
        if is_active {
            let up = ask_status(&mut store)?.nodes.into_iter().filter(|row| row.health.is_up()).take(NODES);
            let nodes: Vec<_> =
                up.map(|row| Endpoint { server: Server::Node(row.node), addr: row.addr }).collect();
            let ask =
                Ask::Mirroring(Mirroring { lag_ms: lag_us.map(|us| us / 1000), keys, ..mirror.clone() });
            direct.ask::<ActivityReply>(
                &nodes,
                &OperatorRequest::Activity(Box::new(ask)),
                REPLY_TIMEOUT_MS,
            )?;
        }
        std::thread::sleep(Duration::from_millis(MIRROR_REPORT_MS));
    }
    Ok(())
}

//! Answers `/healthz` and `/readyz` while the node reads its log back, which can take minutes.
//!
//! A thread borrows the sockets for that time. Every other HTTP request is kept for the first turn of the event loop,
//! which checks its login. Native connections wait in their accept queue. Redis connections and HTTP writes wait only
//! briefly, and are then turned away, so that none runs after its client has gone on at another node.

use crate::limits::{RECOVERY_REDIS_LOOK, RECOVERY_WAIT};
use gtstore_net::sockets::{AuthEvent, Net, NetEvent};
use gtstore_ports::gateway::{answer_while_recovering, refuse_while_recovering};
use gtstore_protocol::http::Response;
use gtstore_protocol::types::ConnId;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Instant;

/// Ends the thread when it is dropped, also by a panic.
struct Ending<'a>(&'a AtomicBool, Arc<mio::Waker>);

impl Drop for Ending<'_> {
    fn drop(&mut self) {
        self.0.store(true, Ordering::SeqCst);
        if let Err(error) = self.1.wake() {
            log::error!("the thread that answers probes cannot be woken: {error}");
        }
    }
}

/// Runs `recover`, and answers health probes meanwhile. Also returns the other HTTP requests that arrived in that time.
pub(super) fn answer_during<T>(
    net: &mut Net,
    recover: impl FnOnce() -> Result<T, String>,
) -> Result<(T, Vec<NetEvent>), String> {
    let is_over = AtomicBool::new(false);
    std::thread::scope(|scope| {
        let ending = Ending(&is_over, net.waker());
        let thread = std::thread::Builder::new()
            .name("probes".to_owned())
            .spawn_scoped(scope, || net.with_http_only(|net| answer(net, &is_over)))
            .map_err(|error| format!("cannot start the thread that answers probes: {error}"))?;
        let recovered = recover();
        drop(ending);
        let kept = thread.join().map_err(|_| "the thread that answers probes has panicked".to_owned())?;
        Ok((recovered?, kept?))
    })
}

fn answer(net: &mut Net, is_over: &AtomicBool) -> Result<Vec<NetEvent>, String> {
    // A connection is not read again until its request is answered, so it has at most one here.
    let (mut kept, mut events) = (BTreeMap::<ConnId, NetEvent>::new(), Vec::new());
    let began = Instant::now();
    while !is_over.load(Ordering::SeqCst) {
        net.poll(Some(RECOVERY_REDIS_LOOK), &mut events)
            .map_err(|error| format!("cannot poll sockets: {error}"))?;
        for event in events.drain(..) {
            match event {
                NetEvent::Asked { conn, request: Ok(ref request) }
                    if let Some(response) = answer_while_recovering(request) =>
                {
                    net.respond(conn, &response);
                }
                NetEvent::Asked { conn, .. } | NetEvent::Authenticator(AuthEvent::Head { conn, .. }) => {
                    kept.insert(conn, event);
                }
                NetEvent::Closed { conn, .. } => drop(kept.remove(&conn)),
                NetEvent::Authenticator(AuthEvent::Untrusted { .. } | AuthEvent::Hello { .. })
                | NetEvent::Opened { .. }
                | NetEvent::Connected { .. }
                | NetEvent::Welcomed { .. }
                | NetEvent::Frame { .. }
                | NetEvent::Redis { .. }
                | NetEvent::Drained { .. }
                | NetEvent::Woken => {}
            }
        }
        if began.elapsed() >= RECOVERY_WAIT {
            net.close_waiting_redis();
            kept.retain(|&conn, event| {
                refusal_of(event).map(|response| net.respond(conn, &response)).is_none()
            });
        }
        net.flush();
    }
    Ok(kept.into_values().collect())
}

fn refusal_of(event: &NetEvent) -> Option<Response> {
    match event {
        NetEvent::Asked { request: Ok(request), .. }
        | NetEvent::Authenticator(AuthEvent::Head { request, .. }) => refuse_while_recovering(request),
        _ => None,
    }
}

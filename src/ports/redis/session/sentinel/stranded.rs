//! Closes the connections that a node refuses while it names no master. Clients ask a sentinel again only when their
//! connection breaks, so they would stay with a node that is cut off.

use super::master::shard;
use crate::limits::SENTINEL_REFUSED_MS;
use crate::redis::session::state::{Context, ReplyMode, Request};

/// Whether this node is *stranded*: its cluster is serving, but this node cannot get requests served by the leader
/// behind one of the master names, as when it is cut off or stopping. Sentinel clients should then use another node.
pub(in crate::redis::session) fn is_stranded(cx: &Context<'_>) -> bool {
    let Some(table) = cx.host.table().filter(|table| table.is_serving()) else { return false };
    cx.shared.options.sentinel.names.iter().any(|name| cx.host.serving_leader(shard(table, name)).is_none())
}

/// Notes that the session's latest command has failed for a reason that lies in the cluster. If a stranded node has
/// refused the session for long enough, it starts no further request, and ends after the replies to its jobs in flight.
#[cold]
pub(in crate::redis::session) fn note_refusal(cx: &mut Context<'_>) {
    if cx.session.is_let_go {
        // The close tells the client all that the error would. Workers reconnect after a close, but exit at an error.
        cx.session.choices.replies = ReplyMode::Off;
        return;
    }
    if cx.session.is_visit || matches!(cx.session.next, Some(Request::End)) {
        return;
    }
    let began = cx.session.refused_since.unwrap_or(cx.session.latest.1);
    cx.session.refused_since = is_stranded(cx).then_some(began);
    if cx.session.refused_since.is_some() && cx.now.mono >= began.after_ms(SENTINEL_REFUSED_MS) {
        log::warn!(
            "the Redis client at {} is closed, so that it looks for another node: this one cannot serve it",
            cx.session.peer
        );
        cx.session.drop_requests();
        cx.session.next = Some(Request::End);
    }
}

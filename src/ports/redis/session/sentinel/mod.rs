//! Sentinel: how a client that knows only one master finds a node that serves (`docs/design/redis-connections.md`,
//! "Sentinel").
//!
//! Nothing is elected or stored here, and no other node is asked. Any node serves any key, so a wrong answer costs one
//! hop, and never a write.
//!
//! | file | owns |
//! |---|---|
//! | this one | what the sentinel's own port serves |
//! | `master` | which node is the master of a name |
//! | `commands` | the replies to SENTINEL, and to INFO and ROLE on the sentinel's port |
//! | `switches` | when `+switch-master` is published, and to whom |
//! | `stranded` | closing the connections of a node that cannot serve them |

mod commands;
mod master;
mod stranded;
mod switches;

pub(super) use commands::{info, role, run};
pub(super) use stranded::{is_stranded, note_refusal};
pub(super) use switches::Switches;

use super::state::Session;
use gtstore_access::{Caller, Need};
use gtstore_values::call::Call;
use gtstore_values::reply::Reply;
use gtstore_values::table::{Own, PubSub};

/// The error for a command that the sentinel's own port does not serve.
#[inline]
pub(super) fn refusal(session: &Session, call: &Call) -> Option<Reply> {
    let is_served = || {
        matches!(
            call.spec.own(),
            Some(
                Own::Acl
                    | Own::Auth
                    | Own::Client
                    | Own::Command
                    | Own::Hello
                    | Own::Help
                    | Own::Info
                    | Own::Ping
                    | Own::PubSub(PubSub::Subscribe(_) | PubSub::Unsubscribe(_))
                    | Own::Quit
                    | Own::Reset
                    | Own::Role
                    | Own::Sentinel
            )
        )
    };
    (session.is_sentinel && !is_served()).then(|| {
        Reply::error(format!(
            "ERR unknown command '{}', because this port is only a sentinel; SENTINEL MASTERS names the Redis port",
            call.spec.name
        ))
    })
}

/// Whether a caller may subscribe to anything on this connection. The sentinel's own port carries no messages of
/// clients, so a login is enough there.
pub(super) fn may_hear_all(caller: &Caller, session: &Session) -> bool {
    session.is_sentinel && caller.meets(Need::Login)
}

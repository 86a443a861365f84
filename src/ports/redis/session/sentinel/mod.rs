//! Sentinel: how a client that knows only one master finds a node that serves (`docs/design/redis-connections.md`,
//! "Sentinel").
//!
//! Nothing is elected or stored here. Any node serves any key, so a wrong answer costs one hop, and never a write.
//!
//! | file | owns |
//! |---|---|
//! | this one | what the sentinel's own port serves, and to whom; which clients are turned away |
//! | `master` | which node is the master of a name |
//! | `commands` | the replies to SENTINEL, and to INFO and ROLE on the sentinel's port |
//! | `others` | the other sentinels |
//! | `switches` | which events are published when, and to whom |
//! | `stranded` | closing the connections of a node that cannot serve them |

mod commands;
mod master;
mod others;
mod stranded;
mod switches;

pub(super) use commands::{failover, info, role, run};
pub(super) use stranded::{is_stranded, note_refusal};
pub(super) use switches::Switches;

use super::commands::asks_for_broadcast;
use super::host::Options;
use super::state::{Context, Session};
use gtstore_access::{Caller, Need, Refusal};
use gtstore_protocol::mutant::Mutant;
use gtstore_values::call::Call;
use gtstore_values::reply::Reply;
use gtstore_values::table::{Own, PubSub, Right};
use master::Outlook;

/// The commands with which clients look for a master or its sentinels. MASTERS is not among them, since its clients go
/// on to the next sentinel if the list lacks their master.
const DISCOVERY: [&str; 3] = ["sentinel|get-master-addr-by-name", "sentinel|master", "sentinel|sentinels"];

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

/// Whether a command gets no reply, and ends its connection, so that its client asks another sentinel. Every reply,
/// nil or an error, makes some client give up.
#[inline]
pub(super) fn turns_away(cx: &Context<'_>, call: &Call) -> bool {
    let (session, options) = (&*cx.session, &cx.shared.options);
    let names = &options.sentinel.names[..];
    let asked = match (call.spec.own(), &call.args[..]) {
        (Some(Own::Sentinel), [_, _, word]) if DISCOVERY.contains(&call.spec.name) => {
            options.sentinel.position_of(word).map_or(&[][..], |at| &names[at..=at])
        }
        // Lettuce stays with the first sentinel whose handshake succeeds. At the Redis port a handshake may be that of
        // any client, so it is ended only if no login could succeed.
        (Some(Own::Auth | Own::Hello | Own::Ping | Own::PubSub(PubSub::Subscribe(_))), _)
            if session.is_sentinel =>
        {
            names
        }
        (Some(Own::Auth | Own::Hello), _) if awaits_access_list(session) => names,
        _ => return false,
    };
    let outlook = Outlook::new(cx.host, options, session.local.ip()).filter(|_| !awaits_access_list(session));
    let is_named = |name: &String| outlook.as_ref().is_some_and(|outlook| outlook.master(name).is_some());
    !asked.is_empty() && !asked.iter().any(is_named) && !cx.host.is_planted(Mutant::DenyMasterName)
}

/// Whether a caller counts as logged in. At the sentinel's own port, the settings may waive the login, but not TLS.
pub(super) fn is_let_in(caller: &Caller, session: &Session, options: &Options) -> bool {
    let is_waived = session.is_sentinel && !options.sentinel.needs_login;
    caller.meets(Need::Login) || (is_waived && caller.refusal() == Some(&Refusal::NoLogin))
}

/// Whether a caller may subscribe to anything on this connection. The sentinel's own port carries no messages of
/// clients, so that needs no right there.
pub(super) fn may_hear_all(caller: &Caller, session: &Session, options: &Options) -> bool {
    session.is_sentinel && is_let_in(caller, session, options)
}

/// Whether a command may run because it is at the sentinel's own port, and needs no right there.
#[inline]
pub(super) fn allows(caller: &Caller, session: &Session, options: &Options, call: &Call) -> bool {
    let needs_no_right = || match call.spec.right {
        Right::Login => !asks_for_broadcast(call),
        right => right == Right::Channels,
    };
    may_hear_all(caller, session, options) && needs_no_right()
}

fn awaits_access_list(session: &Session) -> bool {
    session.caller.as_ref().is_some_and(|caller| caller.refusal() == Some(&Refusal::NotReady))
}

//! Sends a write that would be alone in its batch straight to its key.
//!
//! A batch keeps its receipt in a register of its own, so even one SET would change two keys, and be held, merged and
//! released as a frame. Alone, the write keeps its receipt in its key, and needs only one `Accept`. That suits only
//! commands that change the key anyway and have short replies, because the receipt is stored with the key's value.

use super::ask::Ask;
use super::errors::UNEXPECTED;
use super::io::Database;
use gtstore_protocol::version::Content;
use gtstore_protocol::wire::client::{DataResult, KeyResult};
use gtstore_values::reply::Reply;
use gtstore_values::runs::{Commands, is_about_size};
use gtstore_values::single_key::{Head, take_reply};
use gtstore_values::table::Flags;
use std::slice;

/// The request for the first of these commands; `None` if it needs a batch. `seed` is random.
pub(super) fn ask(database: &Database, commands: &Commands, seed: u64, knows_time: bool) -> Option<Ask> {
    let call = commands.lone_call()?;
    Some(match &call.args[..] {
        [_, key, value] if call.spec.flags.has(Flags::SET) => {
            Ask::overwrite(database, key, Content::Value(value.clone()))
        }
        // Outside a batch every other write waits for the cluster's time, even if its key has no TTL.
        _ if !knows_time => return None,
        _ => {
            let action = Head { time: None, seed, guard: None }.run_all(slice::from_ref(&call), 1);
            Ask::single_key(database, call.keys().next()?, action)
        }
    })
}

/// The command's reply. `None` if a limit has refused it without any effect, so that it must be sent again in a batch,
/// where it can run as a long step.
pub(super) fn reply(result: &DataResult) -> Option<Reply> {
    match KeyResult::of(result) {
        KeyResult::Stored => Some(Reply::OK),
        KeyResult::Redis(replies) => Some(take_reply(&mut replies.encoded())).filter(|it| !is_about_size(it)),
        KeyResult::Effect(_) => None,
        KeyResult::Found(_) | KeyResult::Missing | KeyResult::Transaction(_) | KeyResult::Refused(_) => {
            Some(UNEXPECTED)
        }
    }
}

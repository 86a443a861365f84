//! Offers finished commands to the port's [sampler](gtstore_node::Sampler).

use super::Sessions;
use super::state::Context;
use crate::redis::run::Replies;
use gtstore_node::{Note, Pick, Sampler};
use gtstore_protocol::types::RequestId;
use gtstore_protocol::wire::activity::{KeyName, Origin, Protocol, Timed};
use gtstore_values::reply::Reply;
use gtstore_values::runs::Commands;
use gtstore_values::table::Flags;

impl Sessions {
    #[inline]
    pub fn sampler(&mut self) -> &mut Sampler {
        &mut self.shared.activity.sampler
    }

    /// The setting `slowlog-log-slower-than` in microseconds; `None` if it turns the log off.
    #[must_use]
    pub fn slow_us(&self) -> Option<u64> {
        self.shared.activity.slow.slower_than_us.try_into().ok()
    }

    /// Empties SLOWLOG and drops the keys of refusals, so that the names of erased keys do not stay there.
    pub fn forget_keys(&mut self) {
        self.shared.activity.slow.entries.clear();
        self.shared.activity.metrics.refusals.forget_keys();
    }
}

/// Offers a job to the sampler without a key, because its words have gone to the cluster.
#[cold]
pub(super) fn offer_job(cx: &mut Context<'_>, took_us: u64, name: &str, reply: &Reply) {
    let sampler = &mut cx.shared.activity.sampler;
    if let Some(mut pick) = sampler.pick(took_us)
        && sampler.keeps(&mut pick, cx.session.choices.database.keyspace(), b"")
    {
        note(
            cx,
            pick,
            (name, b"", false),
            Timed { took_us, batch: 1, error: error_word(reply), ..Timed::default() },
        );
    }
}

/// Offers the answered commands of one job to the sampler. They share one duration, so only the first may count as
/// slow.
#[cold]
pub(super) fn offer_commands(cx: &mut Context<'_>, took_us: u64, commands: &Commands, replies: &Replies) {
    let (count, mut unread) = (replies.len(), None);
    for at in 0..count {
        let (sampler, counted_us) = (&mut cx.shared.activity.sampler, if at == 0 { took_us } else { 0 });
        if !sampler.may_pick(counted_us) {
            return;
        }
        let Some(mut pick) = sampler.pick(counted_us) else { continue };
        let Some(call) = commands.call_at(at) else { continue };
        let key = call.keys().next().map_or(&[][..], |key| key);
        if sampler.keeps(&mut pick, cx.session.choices.database.keyspace(), key) {
            let unread = unread.get_or_insert_with(|| replies.clone().enumerate());
            let reply = (pick.is_slow || pick.is_followed).then(|| unread.find(|it| it.0 == at)).flatten();
            let error = reply.map(|(_, reply)| error_word(&reply)).unwrap_or_default();
            let timed = Timed { took_us, batch: count as u32, error, ..Timed::default() };
            note(cx, pick, (call.spec.name, key, call.spec.flags.has(Flags::WRITE)), timed);
        }
    }
}

fn note(cx: &mut Context<'_>, pick: Pick, (command, key, writes): (&str, &[u8], bool), timed: Timed) {
    let session = &*cx.session;
    let user = session.caller.as_ref().map(|caller| caller.name().to_owned()).unwrap_or_default();
    let addr = if session.peer.port() == 0 { String::new() } else { session.peer.to_string() };
    let protocol = if session.is_visit { Protocol::Http } else { Protocol::Redis };
    let timed = Timed {
        at: cx.now.wall,
        command: command.replace('|', " ").to_uppercase(),
        name: KeyName::new(session.choices.database.keyspace(), key),
        origin: Origin { user, addr, protocol },
        ..timed
    };
    cx.shared.activity.sampler.notes.push(Note {
        pick,
        requester: (session.conn, RequestId(0)),
        writes,
        timed,
    });
}

/// The code that an error begins with. The rest of its text may quote a key or a value.
fn error_word(reply: &Reply) -> String {
    let Reply::Error(error) = reply else { return String::new() };
    let word: String = error.text.chars().take(16).take_while(char::is_ascii_uppercase).collect();
    if word.len() < 3 { "ERR".to_owned() } else { word }
}

//! The same commands as Lua scripts, so that the same checks judge those. A script declares only its first key.

use bytes::Bytes;
use gtstore_cluster::values::call::Call;
use gtstore_cluster::values::scripts::{Digest, Script};
use gtstore_cluster::values::table::Flags;
use gtstore_ports::redis::run::Job;

/// Its arguments are commands, each after its number of words. It answers all their replies, or that of the only one.
const ALL: &str = "
    local replies, at = {}, 2
    while ARGV[at] do
        local count = tonumber(ARGV[at])
        replies[#replies + 1] = redis.pcall(unpack(ARGV, at + 1, at + count))
        at = at + count + 1
    end
    if ARGV[1] == 'one' then return replies[1] end
    return replies";

/// RPOPLPUSH, with a write that depends on a read.
const MOVE: &str = "
    local token = redis.call('rpop', ARGV[4])
    if token then redis.call('lpush', ARGV[5], token) end
    return token";

/// A job's commands as one script. A MULTI stays one, with the script as its only command.
pub(super) fn scripted(job: Job) -> Job {
    match job {
        Job::Call(database, call) => Job::Call(database, script_of(&[&call], "one").unwrap_or(call)),
        Job::Exec(calls, watched) => {
            let script = script_of(&calls.iter().map(|(_, call)| call).collect::<Vec<_>>(), "all");
            let script = calls.first().map(|(database, _)| database.clone()).zip(script);
            Job::Exec(script.map_or(calls, |script| vec![script]), watched)
        }
        other => other,
    }
}

fn script_of(calls: &[&Call], form: &'static str) -> Option<Call> {
    let (first, writes) = (calls.first()?, calls.iter().any(|call| call.spec.flags.has(Flags::WRITE)));
    let text = if (first.spec.name, calls.len()) == ("rpoplpush", 1) { MOVE } else { ALL };
    let name = if writes { "eval" } else { "eval_ro" };
    let mut words: Vec<Bytes> =
        vec![name.into(), text.into(), "1".into(), first.keys().next()?.clone(), form.into()];
    for call in calls {
        words.push(call.args.len().to_string().into());
        words.extend(call.args.iter().cloned());
    }
    let mut call = Call::parse(words).ok()?;
    Script { digest: Digest::of(text.as_bytes()), text: text.into() }.bind(&mut call, None);
    Some(call)
}

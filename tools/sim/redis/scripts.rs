//! Turns the workload's commands into Lua scripts, so that the same checks apply to scripts. A script declares only its
//! first key.

use crate::resp;
use bytes::Bytes;
use gtstore_values::call::Call;
use gtstore_values::table::Flags;

/// A script that runs the commands in its arguments, each of which is preceded by its number of words. It returns all
/// replies, or only the first if its first argument is `one`.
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

/// Encodes the EVAL that runs these commands. Its reply is an array if `is_multi`, and otherwise that of the first
/// command. Returns `None` if the first command has no key.
pub(super) fn script_of(lines: &[String], is_multi: bool) -> Option<String> {
    let parse =
        |line: &String| Call::parse(line.split(' ').map(|word| Bytes::from(word.to_owned())).collect()).ok();
    let calls: Vec<Call> = lines.iter().map(parse).collect::<Option<_>>()?;
    let (first, writes) = (calls.first()?, calls.iter().any(|call| call.spec.flags.has(Flags::WRITE)));
    let text = if (first.spec.name, calls.len()) == ("rpoplpush", 1) { MOVE } else { ALL };
    let key = String::from_utf8_lossy(first.keys().next()?).into_owned();
    let (name, form) = (if writes { "EVAL" } else { "EVAL_RO" }, if is_multi { "all" } else { "one" });
    let counted: Vec<String> =
        lines.iter().map(|line| format!("{} {line}", line.split(' ').count())).collect();
    let arguments = counted.iter().flat_map(|line| line.split(' '));
    Some(resp::encode([name, text, "1", key.as_str(), form].into_iter().chain(arguments)))
}

//! Sends the Redis commands of one HTTP request to their session, and builds the response from the session's replies.
//!
//! ```text
//! WATCH, the conditions --all hold--> MULTI, the commands --> EXEC --> their replies
//!    ^---------------a watched key has changed-----------------'
//! ```
//! A request without conditions begins at MULTI, and one that is not atomic sends only its commands.
//! Conditions use WATCH and not a script, because scripts need a role and can be turned off.

use super::json::{Replies, Token};
use super::plan::Pipeline;
use crate::gateway::problem::UNMET;
use crate::limits::{HTTP_REDIS_ATTEMPTS_MAX, HTTP_VALUE_BYTES_MAX};
use crate::redis::resp::{Protocol, encode};
use bytes::Bytes;
use gtstore_protocol::wire::codec::Writer;
use gtstore_protocol::wire::relay::Served;
use gtstore_values::reply::Reply;
use gtstore_values::table::Flags;

const TOO_LARGE: &str = "TOOLARGE the command has run, but its reply does not fit the response; ask for less";

#[derive(Debug)]
pub(super) struct Dialogue {
    pipeline: Pipeline,
    awaited: Awaited,
    attempts: usize,
    /// The JSON of the replies so far, separated by commas.
    json: String,
    /// Whether the reply to a pop has not fitted the response.
    pub(super) is_cut: bool,
}

/// Which reply the session sends next.
#[derive(Clone, Copy, Debug)]
enum Awaited {
    Watch,
    /// The reply to the condition with this index.
    Condition(usize),
    /// The reply to MULTI, or a QUEUED. This many more QUEUED replies follow it.
    Queued(usize),
    Exec,
    /// The reply to the command with this index.
    Reply(usize),
}

/// The next action for a session.
#[derive(PartialEq, Eq, Debug)]
pub(super) enum Step {
    Say(Bytes),
    /// Respond, and keep the session.
    Respond(Served),
    End(Served),
}

impl Dialogue {
    pub(super) fn new(pipeline: Pipeline) -> Self {
        Self { pipeline, awaited: Awaited::Watch, attempts: 0, json: String::new(), is_cut: false }
    }

    pub(super) fn begin(&mut self) -> Step {
        if self.pipeline.conditions.is_empty() {
            return self.send_commands();
        }
        (self.awaited, self.attempts) = (Awaited::Watch, self.attempts + 1);
        let reads = self.pipeline.conditions.iter().map(|condition| &condition.0);
        let watch =
            ["watch".into()].into_iter().chain(reads.clone().flat_map(|call| call.keys().cloned())).collect();
        say([watch].into_iter().chain(reads.map(|call| call.args.clone())))
    }

    /// Handles the session's replies. The HTTP response may grow by at most `room` bytes.
    pub(super) fn hear(&mut self, mut replies: Replies<'_>, room: usize) -> Option<Step> {
        let bytes_max = HTTP_VALUE_BYTES_MAX.min(self.json.len() + room);
        loop {
            self.awaited = match (self.awaited, replies.peek()?) {
                (Awaited::Reply(at), _) => {
                    // A short reply always fits, so that the results of writes are not lost.
                    let reply =
                        replies.json(bytes_max.saturating_sub(self.json.len()).max(4 * TOO_LARGE.len()));
                    let is_pop = self.pipeline.commands.get(at)?.spec.flags.has(Flags::POPS);
                    self.is_cut |= is_pop && reply.is_none();
                    self.json += &reply.unwrap_or_else(|| Token::Error(TOO_LARGE).json());
                    if at + 1 == self.pipeline.commands.len() {
                        return Some(Step::End(Served::Json(
                            format!("{{\"replies\":[{}]}}\n", self.json).into(),
                        )));
                    }
                    self.json.push(',');
                    Awaited::Reply(at + 1)
                }
                (Awaited::Condition(at), Token::Error(text)) if text.starts_with("WRONGTYPE") => {
                    return Some(unmet(at));
                }
                (_, Token::Error(text)) => return Some(Step::End(refusal(text))),
                (Awaited::Condition(at), _) => {
                    let wanted = &self.pipeline.conditions.get(at)?.1;
                    if replies.json(wanted.len()).as_ref() != Some(wanted) {
                        return Some(unmet(at));
                    }
                    if at + 1 == self.pipeline.conditions.len() {
                        return Some(self.send_commands());
                    }
                    Awaited::Condition(at + 1)
                }
                (Awaited::Exec, Token::Nil) if self.attempts < HTTP_REDIS_ATTEMPTS_MAX => {
                    return Some(self.begin());
                }
                (Awaited::Exec, Token::Nil) => {
                    let detail = "other clients changed the keys during every attempt; nothing was done";
                    return Some(Step::End(Served::problem(503, "contended", detail)));
                }
                (Awaited::Watch, _) => replies.token().map(|_| Awaited::Condition(0))?,
                (Awaited::Queued(0), _) => replies.token().map(|_| Awaited::Exec)?,
                (Awaited::Queued(left), _) => replies.token().map(|_| Awaited::Queued(left - 1))?,
                (Awaited::Exec, _) => replies.token().map(|_| Awaited::Reply(0))?,
            };
        }
    }

    /// The size of the HTTP response so far, in bytes.
    pub(super) fn bytes(&self) -> usize {
        self.json.len()
    }

    fn send_commands(&mut self) -> Step {
        let Pipeline { commands, is_atomic, .. } = &self.pipeline;
        self.awaited = if *is_atomic { Awaited::Queued(commands.len()) } else { Awaited::Reply(0) };
        let [multi, exec] = ["multi", "exec"].map(|name| is_atomic.then(|| vec![Bytes::from(name)]));
        say(multi.into_iter().chain(commands.iter().map(|call| call.args.clone())).chain(exec))
    }
}

pub(super) fn say(commands: impl IntoIterator<Item = Vec<Bytes>>) -> Step {
    let mut out = Writer::default();
    commands.into_iter().for_each(|words| encode(&Reply::bulks(words), Protocol::Two, &mut out));
    Step::Say(out.into_bytes())
}

/// The response for an error that ends the whole request.
pub(super) fn refusal(text: &str) -> Served {
    let (status, code) = match text.split(' ').next() {
        _ if text.starts_with("ERR outcome unknown") => (504, "unknown_outcome"),
        Some("TRYAGAIN" | "CLUSTERDOWN" | "OOM") => (503, "unavailable"),
        Some("NOPERM") => (403, "right_missing"),
        _ => (409, "refused"),
    };
    Served::problem(status, code, text)
}

fn unmet(at: usize) -> Step {
    Step::End(Served::problem(412, UNMET, format!("condition {at} does not hold; nothing was done")))
}

#[cfg(test)]
mod tests {
    use super::super::plan::Plan;
    use super::*;

    #[test]
    fn conditions_are_checked_again_after_another_change_but_not_for_ever() {
        let body = br#"{"commands":[["del","k"]],"if":[{"command":["hget","k","f"],"reply":"v"}]}"#;
        let Ok(Plan::Pipeline(pipeline)) = Plan::parse(body) else { panic!("no plan") };
        let mut dialogue = Dialogue::new(pipeline);
        let first = Some(dialogue.begin());
        let mut overtaken = || {
            assert!(matches!(dialogue.hear(Replies(b"+OK\r\n$1\r\nv\r\n"), 0), Some(Step::Say(_))));
            assert_eq!(dialogue.hear(Replies(b"+OK\r\n+QUEUED\r\n"), 0), None);
            dialogue.hear(Replies(b"*-1\r\n"), 0)
        };
        (1..HTTP_REDIS_ATTEMPTS_MAX).for_each(|_| assert_eq!(overtaken(), first));
        assert!(matches!(overtaken(), Some(Step::End(Served::Problem { status: 503, .. }))));
    }
}

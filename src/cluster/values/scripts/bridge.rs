//! Serves the Redis commands that a running script calls: checks each, and runs it on the keys loaded for the script.

use super::Grants;
use super::convert::{Protocol, to_lua, to_word};
use crate::call::{Access, Call};
use crate::commands::{View, integer, wait};
use crate::events::Journal;
use crate::limits::{REDIS_SCRIPT_CALL_BYTES_MAX, REDIS_SCRIPT_PUBLISHED_BYTES_MAX, REDIS_SCRIPT_STEPS_MAX};
use crate::pages::PageCache;
use crate::reply::Reply;
use crate::single_key::needs_room;
use crate::table::{self, Class, Database, Flags, Own, PubSub};
use bytes::Bytes;
use gtstore_access::{Need, Refusal};
use gtstore_lua::Budget;
use gtstore_lua::mlua::{Lua, Result as LuaResult, Table, Value};
use gtstore_protocol::limits::BESIDE_VALUE_BYTES;
use gtstore_protocol::limits::channels::CHANNEL_BYTES_MAX;
use gtstore_protocol::wire::peer::{Audience, Publication, Topic};

/// The work that is charged for passing one command from Lua, and each of its words, in steps of about a nanosecond.
const CALL_STEPS: usize = 1000;
const WORD_STEPS: usize = 100;

const NOT_ALLOWED: Reply = Reply::fixed_error("ERR This Redis command is not allowed from script");

pub(super) struct Bridge<'b, 'v> {
    pub(super) view: &'b mut View<'v>,
    /// The version of RESP in which replies reach the script.
    pub(super) protocol: Protocol,
    budget: &'b Budget,
    grants: Option<&'b Grants>,
    may_write: bool,
    /// The work that both the script's budget and the commands' work counter have counted, so that it is not charged
    /// twice.
    shared_steps: usize,
    /// The pub/sub messages that the script has published, in the form of [`Reply::Publishing`].
    published: Vec<Reply>,
    published_bytes: usize,
    /// The size of Lua's heap before the script began.
    heap_bytes: usize,
}

impl<'b, 'v> Bridge<'b, 'v> {
    pub(super) fn new(
        view: &'b mut View<'v>,
        budget: &'b Budget,
        grants: Option<&'b Grants>,
        may_write: bool,
        heap_bytes: usize,
    ) -> Self {
        let (protocol, shared_steps, published, published_bytes) = Default::default();
        Self {
            view,
            protocol,
            budget,
            grants,
            may_write,
            shared_steps,
            published,
            published_bytes,
            heap_bytes,
        }
    }

    /// Serves `redis.call` or `redis.pcall` if `is_command`, and otherwise `redis.setresp`. Returns whether the call
    /// has succeeded, and its reply.
    pub(super) fn serve(
        &mut self,
        lua: &Lua,
        (is_command, count, args): (bool, usize, Table),
    ) -> LuaResult<(bool, Value)> {
        self.budget.charge(CALL_STEPS + count * WORD_STEPS)?;
        self.note_heap(lua.used_memory());
        let before = self.view.work().steps();
        let (Ok(reply) | Err(reply)) = match is_command {
            true => self.words(count, &args).and_then(parse).and_then(|call| self.run_timed(&call)),
            false => self.choose_protocol(count, &args),
        };
        if self.view.over_limit().is_some() {
            return Err(self.budget.abort());
        }
        let steps = self.view.work().steps() - before;
        self.shared_steps += steps;
        self.budget.charge(steps)?;
        let has_failed = matches!(reply, Reply::Error(_));
        // A B-tree page is not in memory, so the script's result will be discarded and it will run again. Hide the
        // error and let it go on, so that it reveals further pages to load.
        if has_failed && self.view.page_cache().is_some_and(PageCache::is_late) {
            return Ok((true, Value::Boolean(false)));
        }
        Ok((!has_failed, to_lua(lua, &reply, self.protocol, self.budget)?))
    }

    /// The script's reply, together with the messages that it has published. Returns `Err` if a limit was exceeded.
    pub(super) fn finish(self, reply: Result<Reply, Reply>) -> Result<Reply, Reply> {
        self.view.is_draining = false;
        self.note_heap(0);
        // The script is charged for its measured CPU time if that exceeds its counted work. Otherwise one batch or
        // MULTI could hold many scripts that are slow although they count little work.
        let steps = self.budget.spent().max(self.budget.timed_steps().min(REDIS_SCRIPT_STEPS_MAX));
        self.view.work().charge(steps.saturating_sub(self.shared_steps));
        match self.view.over_limit().cloned().map_or(reply, Err) {
            Err(error) => Err(self.view.note_over_limit(error)),
            Ok(reply) if self.published.is_empty() => Ok(reply),
            Ok(reply) => Ok(Reply::Publishing(self.published.into_iter().chain([reply]).collect())),
        }
    }

    /// Counts the growth of Lua's heap toward the memory of the step.
    fn note_heap(&self, bytes: usize) {
        let grown = bytes.saturating_sub(self.heap_bytes);
        self.view.page_cache().into_iter().for_each(|page_cache| page_cache.note_script(grown));
    }

    fn words(&self, count: usize, args: &Table) -> Result<Vec<Bytes>, Reply> {
        let (mut words, mut bytes) = (Vec::with_capacity(count), 0);
        let bytes_max = REDIS_SCRIPT_CALL_BYTES_MAX.max(self.view.value_bytes_max() + BESIDE_VALUE_BYTES);
        for at in 1..=count {
            let word = args.raw_get(at).ok().as_ref().and_then(to_word);
            words.push(word.ok_or(Reply::fixed_error(
                "ERR Lua redis lib command arguments must be strings or integers",
            ))?);
            bytes += words[at - 1].len();
            self.view.work().charge(words[at - 1].len());
            if bytes > bytes_max {
                return Err(self.view.note_over_limit(Reply::error(format!(
                    "ERR the script has called a command of over {} MiB; nothing was changed",
                    bytes_max >> 20
                ))));
            }
        }
        Ok(words)
    }

    fn run_timed(&mut self, call: &Call) -> Result<Reply, Reply> {
        let stopwatch = self.view.surroundings().and_then(|it| it.stopwatch());
        let (lap, reply) = (stopwatch.map(|it| (it, it.now())), self.run(call));
        if let Some((stopwatch, began)) = lap.filter(|_| reply != Err(NOT_ALLOWED)) {
            stopwatch.end_scripted(began, call, &reply);
        }
        reply
    }

    fn run(&mut self, call: &Call) -> Result<Reply, Reply> {
        if call.access() != Access::Read && !self.may_write {
            return Err(Reply::fixed_error("ERR Write commands are not allowed from read-only scripts."));
        }
        self.check_rights(call)?;
        match call.spec.class {
            Class::Keys(_) if call.spec.flags.has(Flags::SCRIPT) => Err(NOT_ALLOWED),
            Class::Keys(_) => {
                call.keys().try_for_each(|key| self.view.reach(key))?;
                Ok(self.run_on_keys(call))
            }
            Class::Database(
                command @ (Database::Keys | Database::Scan | Database::Size | Database::RandomKey),
            ) => self.view.list(command, &call.args[1..]),
            Class::Database(Database::Wait) => wait(&call.args, self.write_quorum()),
            Class::Database(Database::Flush | Database::FlushAll) => Err(NOT_ALLOWED),
            Class::Session(own) => self.run_own(own, &call.args),
        }
    }

    /// Runs a command whose keys are loaded. Once a script has removed data, for example with LPOP or DEL, its later
    /// commands may add data even if the database is full. A queue's worker often pops a job and records it under
    /// another key in one script, and could otherwise never drain a full queue.
    fn run_on_keys(&mut self, call: &Call) -> Reply {
        let may_take =
            call.access() != Access::Read && !needs_room(call) && !call.spec.flags.has(Flags::TIMES);
        if self.view.is_draining || !may_take {
            return call.run(self.view);
        }
        let writes = |view: &View<'_>| call.keys().map(|key| u64::from(view.writes_of(key))).sum::<u64>();
        let (before, reply) = (writes(self.view), call.run(self.view));
        self.view.is_draining = writes(self.view) != before;
        reply
    }

    /// Runs the few commands that normally belong to a connection, but that a script may call too, such as PING and
    /// TIME.
    fn run_own(&mut self, own: Own, words: &[Bytes]) -> Result<Reply, Reply> {
        let now_ms = self.view.now_ms();
        match (own, &words[1..]) {
            (Own::Ping, []) => Ok(Reply::Status("PONG")),
            (Own::Ping | Own::Echo, [text]) => Ok(Reply::Bulk(text.clone())),
            (Own::Ping, _) => Err(Reply::wrong_arity("ping")),
            (Own::Time, _) => {
                Ok(Reply::bulks([now_ms / 1000, now_ms % 1000 * 1000].map(|it| it.to_string().into())))
            }
            (Own::Info, sections) => info(sections, self.write_quorum()),
            (Own::Select, [number]) => {
                let own = self.view.surroundings().and_then(|it| it.database());
                let other = Reply::fixed_error("ERR a script runs in one database; SELECT it before EVAL");
                if own.map(i64::from) == Some(integer(number)?) { Ok(Reply::OK) } else { Err(other) }
            }
            (Own::PubSub(PubSub::Publish(topic)), [channel, payload]) => {
                self.publish(topic, channel, payload)
            }
            _ => Err(NOT_ALLOWED),
        }
    }

    fn write_quorum(&self) -> u8 {
        self.view.surroundings().map_or(1, |it| it.write_quorum())
    }

    /// Keeps a message until the commit, and answers how many subscribers it has now.
    fn publish(&mut self, topic: Topic, channel: &Bytes, payload: &Bytes) -> Result<Reply, Reply> {
        if channel.len() > CHANNEL_BYTES_MAX {
            return Err(Reply::error(format!(
                "ERR channel name too long: at most {CHANNEL_BYTES_MAX} bytes"
            )));
        }
        let is_sharded = Reply::Boolean(topic == Topic::ShardChannel);
        let message =
            Reply::Array(vec![is_sharded, Reply::Bulk(channel.clone()), Reply::Bulk(payload.clone())]);
        self.published_bytes += message.weight();
        if self.published_bytes > REDIS_SCRIPT_PUBLISHED_BYTES_MAX {
            return Err(self.view.note_over_limit(Reply::fixed_error(
                "ERR the script has published over 4 MiB; nothing was changed or sent",
            )));
        }
        self.published.push(message);
        self.view.journal().into_iter().for_each(Journal::end_step);
        let audience = if topic == Topic::ShardChannel { Audience::Shard } else { Audience::All };
        let message = Publication { audience, channel: channel.clone(), payload: payload.clone() };
        Ok(Reply::Integer(self.view.surroundings().map_or(0, |it| it.receivers(&message)).into()))
    }

    fn check_rights(&self, call: &Call) -> Result<(), Reply> {
        let Some(Grants { user, keyspace, rights }) = self.grants else { return Ok(()) };
        let first_unmet =
            |needs: &[Need<'_>]| needs.iter().find(|&&need| !rights.meet(need)).map(Need::to_string);
        call.with_needs(keyspace, first_unmet).map_or(Ok(()), |need| {
            Err(Reply::error(format!("NOPERM {}", Refusal::Lacks { user: user.clone(), need })))
        })
    }

    fn choose_protocol(&mut self, count: usize, args: &Table) -> Result<Reply, Reply> {
        self.protocol = match (args.raw_get(1), count) {
            (Ok(Value::Integer(2)), 1) => Protocol::Two,
            (Ok(Value::Integer(3)), 1) => Protocol::Three,
            (_, 1) => return Err(Reply::fixed_error("ERR RESP version must be 2 or 3.")),
            _ => return Err(Reply::fixed_error("ERR redis.setresp() requires one argument.")),
        };
        Ok(Reply::Nil)
    }
}

const _: () = assert!(REDIS_SCRIPT_PUBLISHED_BYTES_MAX == 4 << 20);

/// Answers INFO inside a script, with only the lines that are the same at every node. The script may run at a different
/// node from the one that its client is connected to.
fn info(names: &[Bytes], write_quorum: u8) -> Result<Reply, Reply> {
    let is_among = |name: &Bytes, all: &[&str]| all.iter().any(|it| name.eq_ignore_ascii_case(it.as_bytes()));
    let is_all = |name: &Bytes| is_among(name, &["default", "all", "everything"]);
    if !names.iter().all(|name| is_all(name) || is_among(name, &["server", "replication"])) {
        return Err(Reply::fixed_error("ERR in a script, INFO has only the sections server and replication"));
    }
    let server = format!("redis_version:{}", crate::REDIS_VERSION);
    let replication = format!("role:master\r\nconnected_slaves:{}", write_quorum - 1);
    let sections = [("Server", server), ("Replication", replication)];
    let is_meant =
        |title: &str| names.is_empty() || names.iter().any(|name| is_all(name) || is_among(name, &[title]));
    let texts =
        sections.iter().filter(|it| is_meant(it.0)).map(|(title, lines)| format!("# {title}\r\n{lines}\r\n"));
    Ok(Reply::Text(texts.collect::<Vec<_>>().join("\r\n")))
}

fn parse(words: Vec<Bytes>) -> Result<Call, Reply> {
    let name = words.first().cloned();
    let name =
        name.ok_or(Reply::fixed_error("ERR Please specify at least one argument for this redis lib call"))?;
    Call::parse(words).map_err(|_| match table::find(&name) {
        Some(_) => Reply::fixed_error("ERR Wrong number of args calling Redis command from script"),
        None if let Some(reason) = crate::call::why_left_out(&name) => {
            Reply::error(format!("ERR Unknown Redis command called from script, because {reason}"))
        }
        None => Reply::fixed_error("ERR Unknown Redis command called from script"),
    })
}

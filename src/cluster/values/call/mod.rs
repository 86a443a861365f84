//! A parsed Redis command: its lookup in the command table, and what must be known about it before it runs.

mod blocking;
mod streams;
mod unknown;

pub use blocking::Push;
pub use unknown::why_left_out;

use super::commands::{self, View, sort};
use super::events::Before;
use super::loans::{LoanId, SETTLE_WORD, TAKE_WORD};
use super::pages::PageCache;
use super::reply::Reply;
use super::single_key::needs_room;
use super::table::{self, Class, Flags, Keys, Spec};
use crate::footprint::WORD;
use crate::limits::REDIS_CHANGED_BYTES_MAX;
use crate::lookups::Lookups;
use bytes::Bytes;
use gtstore_protocol::limits::REDIS_KEY_REPLY_BYTES_MAX;
use gtstore_protocol::ring::Level;

/// A known command with a valid number of arguments.
#[derive(Clone, Debug)]
pub struct Call {
    /// The command's row in the table of commands.
    pub spec: &'static Spec,
    /// All words of the command, beginning with its name.
    pub args: Vec<Bytes>,
    /// For a pop or a move: the id of the loan that keeps its elements until the client has them.
    pub loan: Option<LoanId>,
}

/// What a command does with its keys.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Access {
    /// The command changes nothing.
    Read,
    /// Neither the reply nor the changes depend on what the keys hold, so their old values need not be loaded.
    Overwrite,
    /// The command must read and change its keys in one atomic step.
    Update,
}

impl Call {
    /// Finds the command that the first word names, or the first two.
    ///
    /// # Errors
    /// Redis' reply to an unknown command or a wrong number of arguments. It also dooms an open MULTI.
    pub fn parse(args: Vec<Bytes>) -> Result<Self, Reply> {
        Self::parse_or_name(args).map_err(|(error, _)| error)
    }

    /// Like [`parse`](Self::parse).
    ///
    /// # Errors
    /// The error of [`parse`](Self::parse), with the command's name if that is known.
    pub fn parse_or_name(args: Vec<Bytes>) -> Result<Self, (Reply, Option<&'static str>)> {
        let name = args.first().map_or(&[][..], |name| name);
        let mut spec = table::find(name)
            .ok_or_else(|| (unknown::command(name, args.get(1..).unwrap_or_default()), None))?;
        if let Some(word) = args.get(1).filter(|_| !spec.subcommands.is_empty()) {
            spec = spec.subcommand(word).ok_or_else(|| (unknown::subcommand(spec.name, word), None))?;
        }
        let words = usize::from(spec.arity.unsigned_abs());
        match args.len() == words || (spec.arity < 0 && args.len() > words) {
            true => Ok(Self { spec, args, loan: None }),
            false => Err((Reply::wrong_arity(spec.name), Some(spec.name))),
        }
    }

    /// Reads a command that a node has sent. Unlike a client's, it may begin with the id of its loan, or settle one.
    pub(crate) fn decode(mut words: Vec<Bytes>) -> Option<Self> {
        let loan = LoanId::of_word(words.first()?);
        if loan.is_some() {
            words.remove(0);
        }
        let spec = match (&words.first()?[..], words.len()) {
            (SETTLE_WORD, 3) => &table::SETTLE,
            (SETTLE_WORD, 4) => &table::SETTLE_MOVE,
            (TAKE_WORD, 4) => &table::TAKE,
            _ => return Self::parse(words).ok().map(|call| Self { loan, ..call }),
        };
        Some(Self { spec, args: words, loan })
    }

    /// Checks that a cluster at this level may run the command.
    ///
    /// # Errors
    /// A reply that says how to raise the level.
    pub fn check_level(&self, level: Level) -> Result<(), Reply> {
        if !self.spec.flags.has(Flags::LEVEL_ELEVEN) {
            return Ok(());
        }
        level
            .permit(Level::ELEVEN, &self.spec.name.to_uppercase())
            .map_err(|why| Reply::error(format!("ERR {why}")))
    }

    /// The keys that the command names, in order and with repetitions. A malformed command may name none.
    pub fn keys(&self) -> impl Iterator<Item = &Bytes> + Clone {
        let words = self.args.len();
        let counted = |at: usize| {
            let count = self.args.get(at).and_then(|count| commands::integer(count).ok());
            at + 1..(at + 1).saturating_add(count.and_then(|count| count.try_into().ok()).unwrap_or(0))
        };
        let (target, range, step) = match self.spec.keys {
            Keys::None => (None, 0..0, 1),
            Keys::Range { first, last, step } => {
                let end =
                    if last < 0 { words + 1 - usize::from(last.unsigned_abs()) } else { last as usize + 1 };
                (None, first.into()..end, step.into())
            }
            Keys::Counted { at } => (None, counted(at.into()), 1),
            Keys::TargetAndCounted => (self.args.get(1), counted(2), 1),
            Keys::SourceAndStore => {
                (self.args.get(1), sort::target(&self.args).map_or(0..0, |at| at..at + 1), 1)
            }
            Keys::CountedPairs => (None, 2..counted(1).len().saturating_mul(2).saturating_add(2), 2),
            Keys::Streams => (None, self.stream_request().map_or(0..0, |request| request.keys), 1),
        };
        target.into_iter().chain(self.args.get(range).unwrap_or_default().iter().step_by(step))
    }

    /// Whether the command may use keys that it does not name, as a script, a SORT with patterns or KEYS does.
    #[must_use]
    pub fn reaches(&self) -> bool {
        let flags = self.spec.flags;
        flags.has(Flags::REACHES)
            && (flags.has(Flags::SCRIPT) || self.spec.keys == Keys::None || sort::has_patterns(&self.args))
    }

    /// What the command does with its keys.
    #[must_use]
    pub fn access(&self) -> Access {
        match self.spec.flags {
            _ if !self.writes() => Access::Read,
            flags if flags.has(Flags::OVERWRITES) => Access::Overwrite,
            flags if flags.has(Flags::SET) && commands::strings::is_plain_set(&self.args) => {
                Access::Overwrite
            }
            _ => Access::Update,
        }
    }

    /// For a blocking pop or read, how long it waits for an element, in milliseconds; `u64::MAX` means no timeout.
    ///
    /// [`Call::run`] never waits. Outside MULTI the caller runs it again while the reply is [`Reply::Nil`] or
    /// [`Reply::NilArray`], and answers [`Reply::NilArray`] when the time is over.
    #[must_use]
    pub fn timeout_ms(&self) -> Option<u64> {
        let seconds = match self.spec.keys {
            _ if !self.spec.flags.has(Flags::BLOCKING) => None,
            Keys::Streams => return self.stream_request()?.timeout_ms,
            Keys::Counted { .. } => self.args.get(1),
            Keys::None
            | Keys::Range { .. }
            | Keys::SourceAndStore
            | Keys::TargetAndCounted
            | Keys::CountedPairs => self.args.last(),
        };
        commands::timeout_ms(seconds?).ok()
    }

    /// Runs a command on keys, or one on a whole database. Its [`Call::keys`] must have been loaded into `view`. After
    /// an error the keys are unchanged, unless the command [reaches](Self::reaches) other keys.
    pub fn run(&self, view: &mut View<'_>) -> Reply {
        let handler = match self.spec.class {
            Class::Keys(handler) => handler,
            Class::Database(_) if self.reaches() => commands::database::run,
            Class::Database(_) | Class::Session(_) => {
                return Reply::error(format!("ERR '{}' is not a command on keys", self.spec.name));
            }
        };
        if self.spec.flags.has(Flags::SCRIPT) {
            // Each command that the script calls passes through this function itself, and is checked then.
            return handler(view, &self.args).unwrap_or_else(|error| error);
        }
        let writes = self.writes();
        if needs_room(self) && !view.is_draining {
            view.needs_room = true;
            if view.is_full() {
                return view.note_over_limit(commands::KEYSPACE_FULL);
            }
        }
        let limits = view.limits();
        if writes && view.changed_bytes() > limits.bytes(REDIS_CHANGED_BYTES_MAX.max(view.value_bytes_max()))
        {
            return view.note_over_limit(commands::TOO_MUCH_WRITTEN);
        }
        let page_cache = view.page_cache();
        let steps_of_pages = || page_cache.map_or(0, PageCache::steps);
        let page_steps = steps_of_pages();
        page_cache.into_iter().for_each(PageCache::begin_command);
        page_cache.into_iter().for_each(|page_cache| page_cache.count(Lookups::of(self, view)));
        // A return has the events of the push that it runs.
        let has_events = writes && !self.spec.flags.has(Flags::SETTLES);
        let noting = view.journal().filter(|_| has_events).map(|journal| (Before::of(self, view), journal));
        view.loan = self.loan;
        view.is_quiet = writes && self.is_quiet();
        let is_metered = !self.spec.flags.has(Flags::SETTLES) && !view.is_returning;
        let mut run = || {
            view.work().reserve(0)?;
            view.hold(self.args.len(), WORD)?;
            handler(view, &self.args)
        };
        let (Ok(reply) | Err(reply)) = match page_cache.filter(|_| is_metered) {
            Some(page_cache) => page_cache.metered(run),
            None => run(),
        };
        view.is_quiet = false;
        noting.into_iter().for_each(|(keys, journal)| keys.note(&reply, view, journal));
        let weight = reply.weight();
        view.work().charge(steps_of_pages().saturating_sub(page_steps) + weight);
        let reply = if !writes && weight > limits.bytes(REDIS_KEY_REPLY_BYTES_MAX) {
            commands::reply_too_large()
        } else {
            reply
        };
        let is_limit = |reply: &Reply| {
            commands::is_over_budget(reply)
                || [commands::ELEMENT_TOO_LARGE, commands::reply_too_large(), commands::glob::too_long()]
                    .contains(reply)
        };
        if matches!(reply, Reply::Error(_)) && is_limit(&reply) { view.note_over_limit(reply) } else { reply }
    }

    fn writes(&self) -> bool {
        self.spec.flags.has(Flags::WRITE)
            && (self.spec.keys != Keys::SourceAndStore || sort::target(&self.args).is_some())
    }
}

#[cfg(test)]
mod tests;

//! `DELETE /v1/keys`: deletes the keys that have a prefix, page by page.
//!
//! It answers 200 only after the last page, and only if no page can have missed a key. Once a key may have been
//! deleted, every error becomes 504 `partly_deleted`, because the other statuses promise that nothing was changed.

use super::ask::ask_all;
use super::keys::{Deleted, delete_after, entry, respond};
use super::params::{KeyOptions, Params, Use};
use super::problem::{failed, json_problem, problem, wrong};
use super::search::{KEYS_MAX, Page, Query, Reads, json_cursor, search, take_cursor, take_prefix};
use super::{Answered, Next, access, upload};
use crate::limits::{HTTP_DELETION_MS, HTTP_PAGE_BYTES_MAX};
use gtstore_admin::json::object;
use gtstore_protocol::client::listing::Cursor;
use gtstore_protocol::client::{Call, Error, ErrorKind, Item};
use gtstore_protocol::http::{Request, Response};
use gtstore_protocol::text::quoted;
use gtstore_protocol::types::{Instant, Key, KeyspaceId, Now};
use gtstore_protocol::wire::client::{Action, Command, Condition};
use serde_json::Value;

/// How far a deletion has come.
#[derive(Clone, Debug)]
pub(super) struct Progress {
    /// The deletes that were acknowledged.
    deleted: u64,
    /// Whether a key may have been deleted, or a page is finished.
    has_begun: bool,
    /// The end of the last page that is finished.
    after: Cursor,
}

/// A deletion in progress.
struct Deletion {
    keyspace: String,
    /// The keyspace that had this name at the first page.
    id: Option<KeyspaceId>,
    prefix: Key,
    options: KeyOptions,
    /// No further step begins after this time.
    deadline: Instant,
    progress: Progress,
}

/// The keys of a page that are still to be deleted.
struct Remainder {
    keys: Vec<Key>,
    /// The owners that must answer the read before an eventual key's delete; `None` in a strong keyspace.
    read_quorum: Option<u8>,
    next: Cursor,
}

/// `DELETE /v1/keys?prefix=P&cursor=C`, or with `all=true` instead of a prefix.
pub(super) fn delete(now: Now, request: &Request, mut params: Params) -> Answered {
    upload::refuse_body(request)?;
    let (options, after) = (params.key_options(Use::Writes)?, take_cursor(&mut params)?);
    let (prefix, all) = (take_prefix(&mut params), params.parsed("all")?.unwrap_or(false));
    params.finish()?;
    let prefix = match (prefix, all) {
        (Some(_), true) => return Err(wrong("give a prefix or all=true, but not both")),
        (None, true) => Key::new(),
        (Some(prefix), false) if !prefix.is_empty() => prefix,
        // An empty prefix is more likely an unset variable than intended.
        (_, false) => {
            return Err(wrong(
                "the prefix is missing or empty; to delete every key of the keyspace, use all=true",
            ));
        }
    };
    let keyspace = options.keyspace().to_owned();
    let progress = Progress { deleted: 0, has_begun: false, after };
    let deadline = now.mono.after_ms(HTTP_DELETION_MS);
    Next::with_caller(move |caller| {
        caller.map_or(Ok(()), |caller| access::permit_deletion(caller, &keyspace, &prefix))?;
        Ok(Next::Deleting(
            progress.clone(),
            Box::new(Deletion { keyspace, id: None, prefix, options, deadline, progress }.find_page()),
        ))
    })
}

impl Deletion {
    fn find_page(mut self) -> Answered {
        let query = Query {
            keyspace: self.keyspace.clone(),
            prefix: self.prefix.clone(),
            after: self.progress.after.clone(),
            limit: KEYS_MAX as usize,
            reads: Reads::Eventual(HTTP_PAGE_BYTES_MAX),
        };
        search(query, move |page| {
            let Page { id, is_strong, settings, keys, next, .. } = page.complete()?;
            if *self.id.get_or_insert(id) != id {
                return Err(problem(503, "unavailable", "another keyspace has taken this name meanwhile"));
            }
            // The keyspace's own R may be too small to find every acknowledged write.
            let read_quorum = (!is_strong).then(|| settings.n.saturating_sub(settings.w) + 1);
            let keys = keys.into_iter().map(|copies| copies.newest.key).collect();
            self.read(Remainder { keys, read_quorum, next })
        })
    }

    /// Makes the delete of each key. That of an eventual key needs the context of a read.
    fn read(self, rest: Remainder) -> Answered {
        let Some(quorum) = rest.read_quorum else {
            let delete = Command::new(Condition::Exists, Action::Delete);
            let calls = rest.keys.iter().map(|key| delete.call(self.options.to_write(key.clone()))).collect();
            return self.write(rest, calls, Vec::new());
        };
        let item = |key: &Key| Item { quorum, strict: true, ..self.options.to_read(key.clone()) };
        let reads = rest.keys.iter().map(|key| Call::Get { item: item(key) }).collect();
        ask_all(reads, self.options.timeout_ms, move |_, _, outcomes| {
            let (mut keys, mut calls, mut failures) = (Vec::new(), Vec::new(), Vec::new());
            for (key, outcome) in rest.keys.into_iter().zip(outcomes) {
                let item = self.options.to_write(key.clone());
                match outcome.and_then(entry).map(|found| delete_after(&found, item)) {
                    Ok(None) => {}
                    Ok(Some(call)) => {
                        keys.push(key);
                        calls.push(call);
                    }
                    Err(error) => failures.push((key, error)),
                }
            }
            self.write(Remainder { keys, ..rest }, calls, failures)
        })
    }

    /// Sends one delete for each key of `rest`. Keys that fail are tried again as long as others are being deleted.
    fn write(mut self, rest: Remainder, calls: Vec<Call>, mut failures: Vec<(Key, Error)>) -> Answered {
        ask_all(calls, self.options.timeout_ms, move |_, now, outcomes| {
            let before = self.progress.deleted;
            for (key, outcome) in rest.keys.into_iter().zip(outcomes) {
                match Deleted::of(outcome) {
                    Deleted::Done(_) => self.progress.deleted += 1,
                    Deleted::Missing(_) => {}
                    Deleted::Failed(error) => {
                        self.progress.has_begun |= error.kind == ErrorKind::Unknown;
                        failures.push((key, error));
                    }
                }
            }
            let has_advanced = self.progress.deleted > before;
            self.progress.has_begun |= has_advanced;
            match failures.first() {
                None if rest.next.is_none() => {
                    respond(object([("result", "deleted".into()), ("deleted", self.progress.deleted.into())]))
                }
                None => {
                    (self.progress.after, self.progress.has_begun) = (rest.next, true);
                    self.go_on(now, Self::find_page)
                }
                Some(_) if has_advanced => {
                    let keys = failures.into_iter().map(|(key, _)| key).collect();
                    self.go_on(now, move |deletion| deletion.read(Remainder { keys, ..rest }))
                }
                Some((key, error)) => {
                    let text = format!("{}: {}", quoted(key), error.text);
                    Ok(Next::Deleting(self.progress, Box::new(Err(failed(&Error { text, ..error.clone() })))))
                }
            }
        })
    }

    /// Records the progress, and takes the next step if the time and the caller's rate limits allow that.
    fn go_on(self, now: Now, step: impl FnOnce(Self) -> Answered + Send + 'static) -> Answered {
        let progress = self.progress.clone();
        let next = Next::with_caller(move |caller| {
            if now.mono >= self.deadline {
                let text = format!("one request deletes for {} s", HTTP_DELETION_MS / 1000);
                return Err(problem(504, "timeout", &text));
            }
            caller.map_or(Ok(()), |caller| access::check_rate(caller, now.mono))?;
            step(self)
        });
        Ok(Next::Deleting(progress, Box::new(next)))
    }
}

impl Progress {
    /// The response to a deletion that this error has ended.
    pub(super) fn ended_by(&self, error: Response) -> Response {
        if !self.has_begun {
            return error;
        }
        let cause: Value = serde_json::from_slice(&error.body).unwrap_or_default();
        let text = "some keys may have been deleted, and others may be left; repeat the request, with `next` as its \
                    cursor unless that is null";
        let cause = object([("code", cause["code"].clone()), ("detail", cause["detail"].clone())]);
        let more = vec![
            ("deleted", self.deleted.into()),
            ("next", json_cursor(&self.after)),
            ("cause", cause.into()),
        ];
        json_problem(504, "partly_deleted", text, more)
    }
}

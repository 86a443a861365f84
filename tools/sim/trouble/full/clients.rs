//! A client that sends a batch of requests at once, natively or as a Redis pipeline, and collects what it is told.

use super::books::{Books, Place, Request, Said};
use super::plan::Plan;
use crate::resp::{self, Told};
use crate::trouble::stage::{KEYSPACE, Stage, transact, with_locks};
use crate::workload::put;
use gtstore_protocol::client::{Answer, Call, ErrorKind, Item, Outcome};
use gtstore_protocol::types::ConnId;
use gtstore_protocol::wire::client::{Op, Reason, Transaction};
use gtstore_values::reply::Reply;
use std::collections::VecDeque;

pub(super) const EVENTUAL: &str = "default";
/// The Redis database of the strong keys and the queues.
pub(super) const DATABASE: &str = "redis-0";
pub(super) const CACHE: &str = "redis-1";
/// A Redis client waits this many milliseconds for its next reply, and then closes its connection.
const PATIENCE_MS: u64 = 20_000;

#[derive(Default)]
pub(super) struct Client {
    /// The index of the node to which the client sends.
    pub(super) node: usize,
    conn: Option<ConnId>,
    /// The commands that await their replies, in order. `None` is a SELECT.
    commands: VecDeque<Option<Request>>,
    heard_ms: u64,
    /// The native requests in flight, each with the index of its call.
    calls: Vec<(Request, usize)>,
}

impl Client {
    pub(super) fn is_idle(&self) -> bool {
        self.commands.is_empty() && self.calls.is_empty()
    }

    /// Sends the requests to the node with this index. The client must be idle.
    pub(super) fn send(
        &mut self,
        node: usize,
        batch: &[Request],
        plan: &Plan,
        books: &mut Books,
        stage: &mut Stage,
    ) {
        if std::mem::replace(&mut self.node, node) != node {
            self.conn.take().into_iter().for_each(|conn| stage.world.disconnect(conn));
        }
        let (mut pipeline, mut selected) = (String::new(), None);
        for &request in batch {
            books.note_sent(request);
            let place = books.place_of(request);
            if !plan.is_redis || place == Place::Eventual {
                self.calls.push((request, stage.call(node, call_of(request, books))));
                continue;
            }
            let database = if place == Place::Cache { "1" } else { "0" };
            if selected.replace(database) != Some(database) {
                pipeline += &resp::encode(["SELECT", database]);
                self.commands.push_back(None);
            }
            pipeline += &command_of(request, books);
            self.commands.push_back(Some(request));
        }
        if !pipeline.is_empty() {
            let open = self.conn.filter(|&conn| stage.world.is_connected(conn));
            let conn = open.unwrap_or_else(|| stage.world.connect_redis(stage.nodes[node]));
            stage.world.send_resp(conn, pipeline.as_bytes());
            (self.conn, self.heard_ms) = (Some(conn), stage.now_ms());
        }
    }

    /// The requests that have ended since the last call. Fails on a reply that no fault explains.
    pub(super) fn hear(&mut self, stage: &mut Stage) -> Result<Vec<(Request, Said)>, String> {
        let mut heard = Vec::new();
        self.calls.retain(|&(request, call)| {
            let outcome = stage.outcome_of(call);
            heard.extend(outcome.map(|outcome| (request, said_natively(request, outcome))));
            outcome.is_none()
        });
        let Some(conn) = self.conn.filter(|_| !self.commands.is_empty()) else { return Ok(heard) };
        for reply in stage.world.take_replies(conn) {
            self.heard_ms = stage.now_ms();
            match self.commands.pop_front().ok_or("a Redis client has got a reply too many")? {
                Some(request) => heard.push((request, said_by_redis(request, reply)?)),
                None => crate::insist(reply == Reply::OK, || format!("SELECT is answered {reply:?}"))?,
            }
        }
        let is_late = stage.now_ms() > self.heard_ms + PATIENCE_MS;
        if is_late || !stage.world.is_connected(conn) {
            let why = if is_late { "no reply has come" } else { "the connection has ended" };
            heard.extend(self.commands.drain(..).flatten().map(|it| (it, Said::Unknown(why.to_owned()))));
            stage.world.delay_replies(conn, true);
            stage.world.disconnect(conn);
        }
        Ok(heard)
    }
}

fn command_of(request: Request, books: &Books) -> String {
    let key = books.key(request);
    match request {
        Request::Put(at) => {
            let name = if matches!(books.place_of(request), Place::Queue(_)) { "RPUSH" } else { "SET" };
            resp::encode([name, &key, &books.value(at)])
        }
        Request::Get(_) => resp::encode(["GET", &key]),
        Request::Delete(_) => resp::encode(["DEL", &key]),
        Request::Take(_) => resp::encode(["GETDEL", &key]),
        Request::Pop(_) => resp::encode(["LPOP", &key]),
    }
}

fn said_by_redis(request: Request, reply: Reply) -> Result<Said, String> {
    let Reply::Error(error) = &reply else {
        return Ok(Said::Done(if let Reply::Bulk(value) = reply { Some(value) } else { None }));
    };
    let text = error.text.to_string();
    match Told::of(reply) {
        Told::Failed => Ok(Said::Failed(text)),
        Told::Unknown => Ok(Said::Unknown(text)),
        Told::Reply(_) if text.starts_with("OOM") => Ok(Said::Full(text)),
        Told::Reply(_) => Err(format!("{request:?} is answered {text}")),
    }
}

fn call_of(request: Request, books: &Books) -> Call {
    let keyspace = match books.place_of(request) {
        Place::Strong | Place::Queue(_) => KEYSPACE,
        Place::Eventual => EVENTUAL,
        Place::Cache => CACHE,
    };
    let key = books.key(request);
    // Without fallbacks, a read of an eventual key meets every acknowledged write.
    let item = Item { strict: keyspace == EVENTUAL, ..Item::new(keyspace, key.clone()) };
    match request {
        Request::Put(at) => put(item, books.value(at)),
        Request::Get(_) => Call::Get { item },
        Request::Delete(_) => Call::Delete { item, context: None },
        Request::Take(at) | Request::Pop(at) => {
            let take = Transaction::new().then(Op::get(&key)).then(Op::delete(&key));
            transact(if at % 2 == 0 { with_locks(take, at) } else { take })
        }
    }
}

fn said_natively(request: Request, outcome: &Outcome) -> Said {
    let value = outcome.clone().and_then(|answer| match answer {
        _ if matches!(request, Request::Take(_)) => {
            Ok(answer.transaction()?.results()?.ops.first().and_then(|op| op.value.clone()))
        }
        Answer::Found { values, .. } => Ok(values.first().map(|version| version.value.clone())),
        Answer::Stored { .. } | Answer::Missing { .. } | Answer::Told(_) => Ok(None),
    });
    match value {
        Ok(value) => Said::Done(value),
        Err(error) if error.kind == ErrorKind::Unknown => Said::Unknown(error.text),
        // A lack of memory has the reason of a full disk too.
        Err(error) if matches!(error.reason, Some(Reason::DiskFull { .. })) => Said::Full(error.text),
        Err(error) => Said::Failed(error.text),
    }
}

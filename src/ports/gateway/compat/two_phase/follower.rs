//! A follower of the two-phase-commit store: `PUT` and `DELETE` vote, `/commit` and `/abort` decide.
//!
//! A vote to commit is a prepared transaction that lists this node as a voter, so it survives restarts. The leader
//! knows no transaction ids. It repeats the first phase's `key` and `val` in the second phase, and retries the second
//! phase until it gets 204. [`Follower`] remembers the latest votes only to tell such requests apart: the cluster holds
//! all decisions.

use super::{
    INVALID, NO_KEY, NOT_IMPLEMENTED, Pair, TEXT, UNABLE, empty, error, explained, failure, other_method,
};
use crate::gateway::ask::{ask_status, ask_table};
use crate::gateway::compat::Role;
use crate::gateway::keys::other_answer;
use crate::gateway::params::Params;
use crate::gateway::transactions::{ID_HEADER, ask, decision};
use crate::gateway::{Answered, Gateway, Next};
use crate::limits::FOLLOWER_VOTES_MAX;
use bytes::Bytes;
use gtstore_protocol::http::{Method, Request, Response};
use gtstore_protocol::ring::Table;
use gtstore_protocol::types::{Key, NodeId};
use gtstore_protocol::wire::client::{
    Comparison, InDoubt, Op, Transaction, TransactionCall, TransactionId, TransactionReply,
};
use std::collections::VecDeque;

const NOT_STRONG: &str = "error: follower needs a strong keyspace";

/// What a follower keeps in memory.
#[derive(Debug, Default)]
pub(in crate::gateway) struct Follower {
    /// The name of the follower's strong keyspace. It is cached once it has been found, and not looked up again.
    keyspace: Option<String>,
    /// The latest votes, newest first.
    votes: VecDeque<Vote>,
}

/// A first-phase request, and how this node voted on it.
#[derive(Debug)]
struct Vote {
    key: Key,
    /// The request's `val`; `None` if it was forgotten, as after a restart.
    val: Option<Bytes>,
    /// The prepared transaction; `None` unless the vote was to commit.
    id: Option<TransactionId>,
    /// The transaction that held the key, if that is why the vote was to abort.
    rival: Option<TransactionId>,
}

/// How a second-phase request identifies its transaction.
struct Named {
    /// The transaction's key or id. If there is neither, the node must have only one open vote.
    name: Option<Bytes>,
    val: Option<Bytes>,
}

impl Named {
    fn is(&self, id: TransactionId) -> bool {
        self.name.as_ref().is_some_and(|name| name.eq_ignore_ascii_case(id.to_string().as_bytes()))
    }

    fn has_key(&self, key: &Key) -> bool {
        self.name.as_ref().is_none_or(|name| name == key)
    }

    fn may_mean(&self, vote: &Vote) -> bool {
        let is_other_write = self.val.is_some() && vote.val.is_some() && self.val != vote.val;
        vote.id.is_some_and(|id| self.is(id)) || (self.has_key(&vote.key) && !is_other_write)
    }
}

impl Follower {
    fn remember(&mut self, vote: Vote) {
        self.votes.truncate(FOLLOWER_VOTES_MAX - 1);
        self.votes.push_front(vote);
    }

    /// Reads the parameters of a commit or abort request. An empty `val` counts as absent, unless a vote request for
    /// that key had an empty one too.
    fn named(&self, Pair { key, val }: Pair) -> Named {
        let name = key.filter(|key| !key.is_empty());
        let was_sent = self.votes.iter().any(|vote| Some(&vote.key) == name.as_ref() && vote.val == val);
        Named { val: val.filter(|val| name.is_some() && (was_sent || !val.is_empty())), name }
    }

    /// Finds the transaction that a commit or abort request at this node (`me`) refers to, if any. `all` has the
    /// prepared transactions. If none of them matches, the result comes from the remembered votes, and may be decided
    /// already.
    fn find(
        &mut self,
        named: &Named,
        me: NodeId,
        all: &[InDoubt],
    ) -> Result<Option<TransactionId>, Response> {
        // The second of two concurrent writes to a key is refused. Its abort must not abort the first write.
        let is_rival = |id| {
            named.val.is_some()
                && self.votes.iter().any(|vote| vote.rival == Some(id) && named.may_mean(vote))
        };
        let is_meant = |prepared: &&InDoubt| match self.votes.iter().find(|vote| vote.id == Some(prepared.id))
        {
            Some(vote) => named.may_mean(vote),
            None if named.is(prepared.id) => true,
            None => {
                prepared.voters.contains(&me)
                    && !is_rival(prepared.id)
                    && (named.name.is_none() || prepared.keys.iter().any(|(_, key)| named.has_key(key)))
            }
        };
        match all.iter().filter(is_meant).collect::<Vec<_>>()[..] {
            [] => Ok(self.votes.iter().find(|vote| named.may_mean(vote)).and_then(|vote| vote.id)),
            [one] => {
                let key = one.keys.first().map(|(_, key)| Key::copy_from_slice(key)).unwrap_or_default();
                let known = self.votes.iter().position(|vote| vote.id == Some(one.id));
                // The vote becomes the newest, so that a repeated request finds it.
                let vote = known.and_then(|at| self.votes.remove(at));
                self.remember(vote.unwrap_or(Vote { key, val: None, id: Some(one.id), rival: None }));
                Ok(Some(one.id))
            }
            [..] => Err(explained(INVALID, "several votes are open; name one with ?key=KEY or ?key=ID")),
        }
    }
}

/// Continues with the name of the follower's keyspace.
pub(super) fn in_keyspace(
    gateway: &Gateway,
    then: impl FnOnce(&str) -> Answered + Send + 'static,
) -> Answered {
    if let Some(keyspace) = &gateway.follower.keyspace {
        return then(keyspace);
    }
    ask_status(|_, _, status| {
        if status.observer == NodeId(0) {
            return Err(explained(UNABLE, "this node has not joined a cluster yet"));
        }
        ask_table(|gateway, _, table| {
            let found = strong_keyspace(&table, &gateway.options.compat.keyspace);
            then(gateway.follower.keyspace.insert(found.map_err(|why| explained(NOT_STRONG, &why))?))
        })
    })
}

/// The keyspace of `--http-keyspace`, or else the oldest strong one, which no later keyspace displaces.
fn strong_keyspace(table: &Table, named: &str) -> Result<String, String> {
    if named.is_empty() {
        let oldest = table.keyspaces.iter().find(|(id, _)| id.is_strong());
        let none = "the cluster has none; make one with `gtstore keyspace create NAME --strong`";
        return oldest.map(|(_, keyspace)| keyspace.name.clone()).ok_or_else(|| none.to_owned());
    }
    match table.keyspace(named) {
        Some((id, _)) if id.is_strong() => Ok(named.to_owned()),
        Some(_) => Err(format!("--http-keyspace names {named}, which is eventual")),
        None => Err(format!(
            "there is no keyspace {named}; make it with `gtstore keyspace create {named} --strong`"
        )),
    }
}

/// The first phase of a `PUT` or a `DELETE`. Every error is a vote to abort.
pub(super) fn vote(gateway: &mut Gateway, method: Method, key: Key, val: Bytes) -> Answered {
    let transaction = if method == Method::Put {
        Transaction::new().then(Op::put(&key, val.clone()))
    } else {
        Transaction::new().when(Comparison::exists(&key)).then(Op::delete(&key))
    };
    // Remember the request now, so that a later commit or abort of this key refers to it, and not to an earlier one.
    gateway.follower.remember(Vote { key: key.clone(), val: Some(val.clone()), id: None, rival: None });
    in_keyspace(gateway, |keyspace| {
        ask(TransactionCall::Vote(transaction), keyspace, 0, |gateway, reply| {
            if let Ok(TransactionReply::Blocked(rival)) = reply {
                let (key, val) = (key.clone(), Some(val.clone()));
                gateway.follower.remember(Vote { key, val, id: None, rival: Some(rival) });
            }
            let results = reply.and_then(TransactionReply::results).map_err(|why| failure(&why))?;
            if !results.succeeded {
                return Err(error(NO_KEY));
            }
            gateway.follower.remember(Vote { key, val: Some(val), id: Some(results.id), rival: None });
            Ok(Next::Respond(Response::new(202, TEXT, "commit").with(ID_HEADER, &results.id.to_string())))
        })
    })
}

/// `POST /commit` and `POST /abort`.
pub(in crate::gateway) fn decide(
    gateway: &Gateway,
    request: &Request,
    params: Result<Params, Response>,
    commit: bool,
) -> Answered {
    if request.method != Method::Post {
        return Err(other_method("POST"));
    }
    if gateway.options.compat.role == Role::Leader {
        return Err(explained(NOT_IMPLEMENTED, "this is a leader; start a node with --http-role follower"));
    }
    let named = gateway.follower.named(Pair::of(params)?);
    ask_status(move |_, _, status| {
        ask(TransactionCall::List, "", 0, move |gateway, reply| {
            let TransactionReply::Listed(prepared) = reply.map_err(|why| failure(&why))? else {
                return Err(failure(&other_answer()));
            };
            let Some(id) = gateway.follower.find(&named, status.observer, &prepared)? else {
                return Ok(Next::Respond(empty(204)));
            };
            ask(decision(id, commit), "", 0, move |_, reply| {
                let reply = reply.map_err(|why| failure(&why))?;
                // The leader may repeat its decision for longer than the cluster remembers the transaction.
                if reply != TransactionReply::NotPrepared {
                    reply.confirms(commit).map_err(|why| failure(&why))?;
                }
                Ok(Next::Respond(empty(204)))
            })
        })
    })
}

//! One node, as the driver of an erasure sees it: what it has been sent, and what it has replied.

use crate::client::error::CHECK_ADDRESS;
use crate::client::{Answer, Call, Error, ErrorKind, Outcome, Target};
use crate::types::{Epoch, Incarnation, Instant, Key, NodeId};
use crate::wire::client::Objection;
use crate::wire::client::erasure::{Ask, Findings, Reply, Request, State};

/// One node's progress in an erasure.
#[derive(Debug, Default)]
pub(super) struct Member {
    pub(super) node: NodeId,
    pub(super) addr: String,
    /// The epoch of the node's table.
    pub(super) epoch: Epoch,
    /// How many of the `Select` requests, which carry the keys to erase in parts, the node has received.
    pub(super) parts: u16,
    /// The number of the next page of search results to request from the node.
    pub(super) page: u32,
    /// The node's last reply in this round.
    pub(super) state: Option<State>,
    /// Since when the node has been unreachable or blocked, and why.
    pub(super) trouble: Option<(Instant, String)>,
    /// True if the node was unreachable or blocked in this round. It is then skipped until the next one.
    pub(super) is_out: bool,
    mark: Option<(Incarnation, u64)>,
}

/// What a reply means for the whole erasure.
#[derive(Debug, Default)]
pub(super) struct News {
    /// Keys to erase that still have a value on the node, and so must be deleted.
    pub(super) live: Vec<Key>,
    /// Whether the node may have received one of the keys to erase since its previous reply.
    pub(super) is_marked: bool,
}

impl Member {
    pub(super) fn new(node: NodeId) -> Self {
        Self { node, ..Self::default() }
    }

    /// Processes the outcome of a call to this node.
    ///
    /// # Errors
    /// The node has refused the call, and a retry cannot help.
    pub(super) fn hear(&mut self, now: Instant, outcome: Outcome) -> Result<News, Error> {
        let reply = match outcome {
            Ok(Answer::Told(message)) => Reply::of(message).filter(|reply| reply.node == self.node),
            Ok(Answer::Stored { .. } | Answer::Found { .. } | Answer::Missing { .. }) => None,
            Err(error) if Objection::of(&error) == Some(Objection::CannotErase) => {
                let text = format!("node {} ({}) cannot erase; upgrade it", self.node, self.addr);
                return Err(Error::new(ErrorKind::Failed, text));
            }
            Err(error) if error.kind == ErrorKind::Refused => return Err(error),
            Err(error) => return Ok(self.note_away(now, error.text.trim_end_matches(CHECK_ADDRESS))),
        };
        let Some(Reply { epoch, mark, obstacle, mut state, .. }) = reply else {
            return Ok(self.note_away(now, "another server answers at its address"));
        };
        self.set_trouble(now, obstacle.map(|obstacle| format!("is blocked: {obstacle}")));
        let mut news = News { live: Vec::new(), is_marked: self.mark.replace(mark) != Some(mark) };
        match &mut state {
            State::Selected(parts) => self.parts = *parts,
            State::Searching(live) | State::Searched { live, .. } if !live.is_empty() => {
                (news.live, self.page) = (std::mem::take(live), self.page + 1);
            }
            State::Busy
            | State::Searching(_)
            | State::Searched { .. }
            | State::Disturbed
            | State::Rewriting(_)
            | State::Rewritten { .. } => {}
        }
        (self.epoch, self.state) = (epoch, Some(state));
        Ok(news)
    }

    pub(super) fn call(&self, id: u128, ask: Ask) -> Call {
        Call::Ask { to: Target::Addr(self.addr.clone()), request: Request { id, ask }.message() }
    }

    /// What this round's search has found, once it is over.
    pub(super) fn findings(&self) -> Option<Findings> {
        if let Some(State::Searched { findings, .. }) = self.state { Some(findings) } else { None }
    }

    fn note_away(&mut self, now: Instant, why: &str) -> News {
        self.set_trouble(now, Some(format!("is away: {why}; start it, or evict it if it is lost")));
        self.state = None;
        News::default()
    }

    fn set_trouble(&mut self, now: Instant, trouble: Option<String>) {
        let since = self.trouble.take().map_or(now, |(since, _)| since);
        self.is_out = trouble.is_some();
        self.trouble = trouble.map(|text| (since, text));
    }
}

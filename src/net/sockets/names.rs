//! Resolves host names off the event loop, because an unreachable DNS server blocks a lookup for many seconds.
//!
//! Numeric addresses need no lookup. A name is resolved on every dial, since its address may have changed, with one
//! lookup in flight per name. Meanwhile the cached address is dialed. So nothing blocks even if a node and DNS are both
//! down.
//!
//! Addresses that did not answer are remembered, so that the next dial starts with another one.

use super::check_addr;
use super::socket::resolve;
use crate::limits::{LOOKUPS_MAX, NAMES_MAX};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::mpsc::{self, Receiver, Sender};

type Resolved = io::Result<VecDeque<SocketAddr>>;
/// A name and the result of its lookup.
type Answer = (String, Resolved);

/// The address cache and the lookups in flight.
#[derive(Debug)]
pub struct Names {
    known: BTreeMap<String, VecDeque<SocketAddr>>,
    /// Addresses where a handshake failed, oldest first. These are tried last.
    silent: VecDeque<SocketAddr>,
    /// Names with a running or queued lookup.
    asked: BTreeSet<String>,
    /// Names whose lookup has not started.
    queue: VecDeque<String>,
    /// The sender for lookup results, which is cloned into each lookup thread.
    news: Sender<Answer>,
    answers: Receiver<Answer>,
    waker: Arc<mio::Waker>,
    /// The blocking resolver. Tests replace it.
    pub(super) resolve: fn(&str) -> Resolved,
}

impl Names {
    /// Creates an empty cache. `waker` wakes the event loop when a lookup finishes.
    pub fn new(waker: Arc<mio::Waker>) -> Self {
        let (news, answers) = mpsc::channel();
        Self {
            known: BTreeMap::new(),
            silent: VecDeque::new(),
            asked: BTreeSet::new(),
            queue: VecDeque::new(),
            news,
            answers,
            waker,
            resolve,
        }
    }

    /// Returns the known addresses of `HOST:PORT`. After `None`, [`answer`](Self::answer) delivers them later.
    pub(super) fn look_up(&mut self, addr: &str) -> Result<Option<VecDeque<SocketAddr>>, String> {
        check_addr(addr)?;
        if !self.asked.contains(addr) {
            if self.asked.len() >= NAMES_MAX {
                return Err(format!("{NAMES_MAX} names are being looked up already"));
            }
            self.asked.insert(addr.to_owned());
            self.queue.push_back(addr.to_owned());
            self.ask_next();
        }
        Ok(self.known.get(addr).map(|addrs| self.in_turn(addrs)))
    }

    /// The addresses of a name in the order in which they are to be tried.
    fn in_turn(&self, addrs: &VecDeque<SocketAddr>) -> VecDeque<SocketAddr> {
        let mut addrs = addrs.clone();
        let silence = |addr: &SocketAddr| self.silent.iter().position(|silent| silent == addr);
        addrs.make_contiguous().sort_by_key(silence);
        addrs
    }

    /// Records that a dial to `addr` ended without a Welcome.
    pub(super) fn note_silence(&mut self, addr: SocketAddr) {
        self.silent.retain(|silent| *silent != addr);
        if self.silent.len() >= NAMES_MAX {
            self.silent.pop_front();
        }
        self.silent.push_back(addr);
    }

    /// Starts the next lookup, if below the limit. Each gets its own thread, so that one hanging name does not block
    /// others.
    fn ask_next(&mut self) {
        if self.asked.len() - self.queue.len() >= LOOKUPS_MAX {
            return;
        }
        let Some(addr) = self.queue.pop_front() else { return };
        let (resolve, name) = (self.resolve, addr.clone());
        let (news, waker) = (self.news.clone(), Arc::clone(&self.waker));
        let ask = move || {
            let found = resolve(&name);
            // Sending fails only if the event loop has exited.
            if news.send((name, found)).is_ok()
                && let Err(error) = waker.wake()
            {
                log::error!("the loop cannot be woken: {error}");
            }
        };
        if let Err(error) = std::thread::Builder::new().name("names".to_owned()).spawn(ask) {
            // Cannot fail: `self` holds the receiver.
            let _ = self.news.send((addr, Err(error)));
        }
    }

    /// The next finished lookup: the name, and its addresses or the error.
    pub(super) fn answer(&mut self) -> Option<(String, Result<VecDeque<SocketAddr>, String>)> {
        if self.asked.is_empty() {
            return None;
        }
        let (addr, found) = self.answers.try_recv().ok()?;
        self.asked.remove(&addr);
        self.ask_next();
        let found = match found {
            Ok(addrs) => {
                if self.known.len() >= NAMES_MAX {
                    // The cache is full, so empty it. Most of its names belong to nodes that have left the cluster, and
                    // the others are resolved again when they are next dialed.
                    self.known.clear();
                }
                let in_turn = self.in_turn(&addrs);
                self.known.insert(addr.clone(), addrs);
                Ok(in_turn)
            }
            Err(error) => {
                let why = format!("cannot resolve {addr}: {error}");
                log::debug!("{why}");
                Err(why)
            }
        };
        Some((addr, found))
    }
}

//! One reusable message of each kind, so that operations other than transactions do not allocate.

use crate::data::Data;
use crate::options::Settings;
use crate::workload;
use bytes::Bytes;
use gtstore_protocol::ring::KeyspaceSettings;
use gtstore_protocol::types::{OpId, Stamp};
use gtstore_protocol::version::Content;
use gtstore_protocol::wire::client::{
    ClientRequest, DataRequest, Op, Terms, Transaction, TransactionCall, Write,
};
use gtstore_protocol::wire::peer::TimeLeft;

#[derive(Debug)]
pub struct Messages {
    get: ClientRequest,
    put: ClientRequest,
    transaction: ClientRequest,
    /// R for normal reads and for verification reads.
    r: (u8, u8),
}

impl Messages {
    pub fn new(settings: &Settings, keyspace: &KeyspaceSettings) -> Self {
        let terms = |quorum| Terms {
            keyspace: settings.keyspace.clone(),
            quorum,
            strict: settings.strict,
            ..Terms::default()
        };
        let write = Write {
            content: Content::Tombstone,
            context: None,
            op: OpId::default(),
            attempt: 0,
            stamp: Stamp::default(),
            ttl_ms: None,
        };
        let data = |request| ClientRequest::Data { time_left: TimeLeft::default(), request };
        let (r, w) = settings.quorums(keyspace);
        Self {
            get: data(DataRequest::Get { terms: terms(settings.r) }),
            transaction: data(DataRequest::Put { terms: terms(0).for_command(), write: write.clone() }),
            put: data(DataRequest::Put { terms: terms(settings.w), write }),
            r: (settings.r, r.max((keyspace.n + 1).saturating_sub(w))),
        }
    }

    /// Switches reads to or from a quorum that overlaps every acknowledged write.
    pub fn read_back(&mut self, is_reading_back: bool) {
        if let ClientRequest::Data { request, .. } = &mut self.get {
            request.terms_mut().quorum = if is_reading_back { self.r.1 } else { self.r.0 };
        }
    }

    /// Fills in and returns the message that reads or writes a key. The flag in `writing` is true if the value is an
    /// encoded transaction.
    pub fn fill(
        &mut self,
        time_left: TimeLeft,
        key: Bytes,
        direct: bool,
        writing: Option<(Write, bool)>,
    ) -> &ClientRequest {
        let message = match &writing {
            Some((_, true)) => &mut self.transaction,
            Some(_) => &mut self.put,
            None => &mut self.get,
        };
        if let ClientRequest::Data { time_left: old_worth, request } = message {
            *old_worth = time_left;
            let terms = request.terms_mut();
            (terms.key, terms.direct) = (key, direct);
            if let (DataRequest::Put { write, .. }, Some((new, _))) = (request, writing) {
                *write = new;
            }
        }
        message
    }
}

/// The encoded transaction that reads the operation's keys, or writes them.
pub fn transaction(settings: &Settings, data: &mut Data, op: workload::Op, stamp: Stamp) -> Bytes {
    let ops = op.numbers().map(|number| {
        let key = data.key(number);
        if op.kind.writes() {
            let mut put = Op::put(&key, data.value(&key, stamp.0, op.value_bytes));
            put.ttl_ms = settings.ttl_ms;
            put
        } else {
            Op::get(key)
        }
    });
    let ops = ops.map(|op| op.in_keyspace(&settings.keyspace));
    TransactionCall::Run(ops.fold(Transaction::new(), Transaction::then)).encoded()
}

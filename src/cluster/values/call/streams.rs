//! What a node needs to wait for an XREAD or an XREADGROUP, and to send one to the leaders of several streams.

use super::Call;
use crate::commands::streams::read::{ANCHOR, PROBE, Request};
use crate::reply::Reply;
use crate::table::Keys;
use bytes::Bytes;
use gtstore_protocol::wire::peer::{Awaited, WAIT_GROUP_BYTES_MAX};

/// Most bytes of memory of the words before the keys. A read that is split by stream repeats them for each stream.
const REPEATED_BYTES_MAX: usize = 1024;

impl Call {
    /// For an XREAD with the relative ids `$` or `+`: a read that resolves them to fixed ids. Pass its reply to
    /// [`Call::anchored`]. A blocking XREAD must do this first, or each attempt would skip the entries that have
    /// arrived since the last one.
    #[must_use]
    pub fn anchor(&self) -> Option<Self> {
        let request = self.stream_request().filter(|request| request.reader.is_none())?;
        let is_relative = self.args[request.keys.end..].iter().any(|id| id == "$" || id == "+");
        is_relative.then(|| self.as_xread(&request, [ANCHOR.into()])).flatten()
    }

    /// This command with the ids that its [`Call::anchor`] has answered. `None` if the reply has no ids, as with an
    /// error.
    #[must_use]
    pub fn anchored(&self, reply: &Reply) -> Option<Self> {
        let (Reply::Keyed(ids), keys) = (reply, self.stream_request()?.keys) else { return None };
        let id = |(_, id): &(Reply, Reply)| if let Reply::Bulk(id) = id { Some(id.clone()) } else { None };
        let args: Vec<Bytes> =
            self.args[..keys.end].iter().cloned().chain(ids.iter().filter_map(id)).collect();
        (args.len() == self.args.len()).then_some(Self { spec: self.spec, args, loan: None })
    }

    /// For an XREADGROUP: a read-only command that checks whether it is worth running, so that a waiting consumer
    /// causes no writes. It answers the XREADGROUP's error, or [`Reply::NilArray`] if the XREADGROUP would only update
    /// the time at which the consumer was last seen.
    #[must_use]
    pub fn probe(&self) -> Option<Self> {
        let request = self.stream_request()?;
        let (group, consumer) = request.reader?;
        self.as_xread(&request, [PROBE.into(), group.clone(), consumer.clone()])
    }

    /// Whether the command changes only the consumer groups of a stream. In Redis that fails no WATCH.
    #[inline]
    pub(crate) fn is_quiet(&self) -> bool {
        matches!(self.spec.name, "xreadgroup" | "xack" | "xclaim" | "xautoclaim")
            || self.spec.name.starts_with("xgroup|")
    }

    /// For an XREADGROUP: what it waits for, more precisely than [`Call::awaited`] says.
    #[must_use]
    pub fn awaited_entries(&self) -> Option<Awaited> {
        let request = self.stream_request()?;
        let (group, _) = request.reader.filter(|(group, _)| group.len() <= WAIT_GROUP_BYTES_MAX)?;
        Some(Awaited::Entries { group: group.clone(), count: request.count.try_into().unwrap_or(u32::MAX) })
    }

    /// An XREAD or an XREADGROUP as one command for each stream that it names, with that key. None if its options are
    /// too long to repeat.
    #[must_use]
    pub fn by_stream(&self) -> Option<Vec<(Bytes, Self)>> {
        let keys = self.stream_request()?.keys;
        let options = &self.args[..keys.start];
        if size_of_val(options) + options.iter().map(Bytes::len).sum::<usize>() > REPEATED_BYTES_MAX {
            return None;
        }
        let piece = |(key, id): (&Bytes, &Bytes)| {
            let args = options.iter().chain([key, id]).cloned().collect();
            (key.clone(), Self { spec: self.spec, args, loan: None })
        };
        Some(self.args[keys.clone()].iter().zip(&self.args[keys.end..]).map(piece).collect())
    }

    /// The parsed words of an XREAD or XREADGROUP. `None` for other commands, and for a malformed one.
    pub(super) fn stream_request(&self) -> Option<Request<'_>> {
        (self.spec.keys == Keys::Streams).then(|| Request::parse(&self.args).ok()).flatten()
    }

    fn as_xread(&self, request: &Request<'_>, options: impl IntoIterator<Item = Bytes>) -> Option<Self> {
        let streams = self.args[request.keys.start - 1..].iter().cloned();
        Self::parse(["xread".into()].into_iter().chain(options).chain(streams).collect()).ok()
    }
}

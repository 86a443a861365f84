//! Checks the rights and limits of native clients' requests. Each request is passed on or refused here, before the
//! event loop sees it.

use super::native;
use super::{Authenticator, Context, Kind, Output};
use gtstore_access::admin::AccessRequest;
use gtstore_access::{Caller, Principal, Refusal};
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::ring::Table;
use gtstore_protocol::transport::NetEvent;
use gtstore_protocol::types::{ConnId, Now};
use gtstore_protocol::wire::Message;
use gtstore_protocol::wire::backup::BackupRequest;
use gtstore_protocol::wire::client::cursor::veil_page;
use gtstore_protocol::wire::client::{
    ClientReply, ClientRequest, DATA_REQUEST, DataReply, DataResult, Rejection, Request, RequestRef,
};
use gtstore_protocol::wire::codec::DecodeError;
use gtstore_protocol::wire::frame::Frame;
use gtstore_protocol::wire::operator::OperatorRequest;
use gtstore_protocol::wire::pack::PACK;
use gtstore_protocol::wire::relay::RelayRequest;
use gtstore_protocol::wire::watch::WatchRequest;

impl Authenticator {
    /// Adds the permitted requests of a frame to `passed`, and refuses the others. A frame that cannot be decoded
    /// closes its connection.
    pub(super) fn screen_frame(
        &mut self,
        cx: &mut Context<'_>,
        table: Option<&Table>,
        (conn, frame): (ConnId, Frame),
        passed: &mut Vec<NetEvent>,
    ) {
        let caller = match self.sessions.get(&conn) {
            Some(session) if matches!(session.kind, Kind::Client) => &*session.caller,
            Some(session) if session.is_ended => return,
            // Pass on the frames of a member's link, of an applicant for a certificate, and of a connection that this
            // server has dialed.
            Some(_) | None => return passed.push(NetEvent::Frame { conn, frame }),
        };
        let screened = match self.options.holds_keys && matches!(frame.kind, DATA_REQUEST | PACK) {
            true if self.options.planted.is(Mutant::SkipNativeRights) => {
                return passed.push(NetEvent::Frame { conn, frame });
            }
            true => screen_data(cx, caller, (conn, frame), passed),
            // The service itself checks each batch of a watch, and the sender of a relayed request.
            false if WatchRequest::rows_of(frame.kind) + RelayRequest::rows_of(frame.kind) > 0 => {
                return passed.push(NetEvent::Frame { conn, frame });
            }
            false if BackupRequest::rows_of(frame.kind) > 0 => {
                screen_unmetered(cx, (caller, native::permit_backup), (conn, frame), passed)
            }
            false if OperatorRequest::rows_of(frame.kind) > 0 => {
                screen_unmetered(cx, (caller, native::permit_operator), (conn, frame), passed)
            }
            false
                if matches!(caller.principal(), Principal::Member)
                    && self.is_managers_survey(conn, &frame) =>
            {
                return passed.push(NetEvent::Frame { conn, frame });
            }
            false => screen_other(cx, (caller, table), (conn, frame), passed),
        };
        if let Err(error) = screened {
            cx.end(conn, error);
        }
    }

    /// Whether a frame is a manager's request for this server's clients or audit trail, which it sends on behalf of an
    /// administrator. Allowing it gives the manager no new power, since the manager writes the access list. A node's
    /// certificate is not enough.
    fn is_managers_survey(&self, conn: ConnId, frame: &Frame) -> bool {
        let Ok(message) = ClientRequest::decode(frame.kind, frame.body.clone()) else { return false };
        let Request::Access(encoded) = Request::at_manager(&message) else { return false };
        let shown = self.sessions.get(&conn).and_then(|session| session.evidence.certificate.as_ref());
        matches!(AccessRequest::decode(encoded), Ok(AccessRequest::Clients | AccessRequest::Audit(_)))
            && shown.is_some_and(|shown| shown.is_manager(&self.member_name))
    }

    /// Counts the bytes of an answer against the limits of a native client.
    pub fn charge(&self, now: Now, conn: ConnId, bytes: usize) {
        if let Some(session) = self.sessions.get(&conn) {
            session.caller.charge(now.mono, 0, bytes);
        }
    }

    /// Counts a reply against a native client's rate limits. If the reply is a page of a key listing for a logged-in
    /// user, returns a replacement whose cursor holds a hash instead of a key, so that the cursor reveals no key's
    /// name.
    #[must_use]
    pub fn screen_reply(&self, now: Now, conn: ConnId, reply: &ClientReply) -> Option<ClientReply> {
        if !self.options.has_tls {
            return None;
        }
        if let ClientReply::Data(DataReply { result: DataResult::Found { values, .. }, .. }) = reply {
            self.charge(now, conn, values.iter().map(|version| version.value.len()).sum());
        }
        if let ClientReply::Dump { entries, .. } = reply {
            self.charge(now, conn, entries.iter().map(|entry| entry.key.len()).sum());
        }
        // A client of an earlier release cannot log in, and would misread a hidden cursor.
        let is_anonymous = self.sessions.get(&conn)?.caller.is_anonymous();
        veil_page(reply).filter(|_| !is_anonymous)
    }
}

/// Checks the reads and writes of one frame. If some requests of a pack are refused, the others are passed on as single
/// frames.
fn screen_data(
    cx: &mut Context<'_>,
    caller: &Caller,
    (conn, frame): (ConnId, Frame),
    passed: &mut Vec<NetEvent>,
) -> Result<(), DecodeError> {
    let mut refused = Vec::new();
    for (at, (id, body)) in frame.messages().enumerate() {
        let (_, request) = RequestRef::read(body)?;
        let message = if caller.wait(cx.now.mono).is_some() {
            ClientReply::Data(DataReply::refused(Rejection::OverLimit.into()))
        } else if let Err(why) = native::permit_data(caller, &request) {
            ClientReply::Error(why.to_string())
        } else {
            caller.charge(cx.now.mono, 1, body.len());
            continue;
        };
        cx.out.push(Output::Refuse { conn, request: id, message });
        refused.push(at);
    }
    if refused.is_empty() {
        passed.push(NetEvent::Frame { conn, frame });
        return Ok(());
    }
    for (_, (request, body)) in
        frame.messages().enumerate().filter(|(at, _)| refused.binary_search(at).is_err())
    {
        let frame = Frame { kind: DATA_REQUEST, request, body: frame.body.slice_ref(body) };
        passed.push(NetEvent::Frame { conn, frame });
    }
    Ok(())
}

/// Checks a step of a backup, or an operator's request. The user's rate limits do not apply, because the server paces
/// these requests itself.
fn screen_unmetered<M: Message>(
    cx: &mut Context<'_>,
    (caller, permit): (&Caller, impl Fn(&Caller, &M) -> Result<(), Refusal>),
    (conn, frame): (ConnId, Frame),
    passed: &mut Vec<NetEvent>,
) -> Result<(), DecodeError> {
    match permit(caller, &M::decode(frame.kind, frame.body.clone())?) {
        Ok(()) => passed.push(NetEvent::Frame { conn, frame }),
        Err(why) => {
            cx.out.push(Output::Refuse {
                conn,
                request: frame.request,
                message: ClientReply::Error(why.to_string()),
            });
        }
    }
    Ok(())
}

/// Checks any other request. It counts against the user's rate limits, but only a listing is refused for exceeding
/// them, because clients need the table and the status to route at all.
fn screen_other(
    cx: &mut Context<'_>,
    (caller, table): (&Caller, Option<&Table>),
    (conn, frame): (ConnId, Frame),
    passed: &mut Vec<NetEvent>,
) -> Result<(), DecodeError> {
    let message = ClientRequest::decode(frame.kind, frame.body.clone())?;
    let request = Request::at_manager(&message);
    let refuse = |text| Output::Refuse { conn, request: frame.request, message: ClientReply::Error(text) };
    if matches!(request, Request::Dump { .. }) && caller.wait(cx.now.mono).is_some() {
        cx.out.push(refuse(Rejection::OverLimit.to_string()));
        return Ok(());
    }
    match native::permit(caller, &request) {
        Ok(()) => {
            caller.charge(cx.now.mono, 1, frame.body.len());
            native::change(&request, table)
                .into_iter()
                .for_each(|(action, detail)| caller.changed_cluster(action, detail));
            passed.push(NetEvent::Frame { conn, frame });
        }
        Err(why) => cx.out.push(refuse(why.to_string())),
    }
    Ok(())
}

//! The requests of native clients. Each is permitted or answered here, before the event loop sees it.

use super::{Context, Door, Kind, Output};
use gtstore_cluster::access::admin::AccessRequest;
use gtstore_cluster::access::{Caller, Principal, Refusal, native};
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

impl Door {
    /// Adds what may pass of a frame to `passed`. A frame that cannot be decoded closes its connection.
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
            // A member's link, an applicant, or a connection that this server has dialed.
            Some(_) | None => return passed.push(NetEvent::Frame { conn, frame }),
        };
        let screened = match self.options.holds_keys && matches!(frame.kind, DATA_REQUEST | PACK) {
            true if self.options.planted.is(Mutant::SkipNativeRights) => {
                return passed.push(NetEvent::Frame { conn, frame });
            }
            true => screen_data(cx, caller, (conn, frame), passed),
            // The service checks each batch of a watch, and who relays a request.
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

    /// Whether a manager asks for this server's clients or audit, which it does for an administrator. That gives it
    /// no new power, since it writes the access list. A node's certificate is not enough.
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

    /// Counts a reply to a native client, and returns what a user gets in its place.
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
        // A released client cannot log in, and would misread a veiled cursor.
        let is_anonymous = self.sessions.get(&conn)?.caller.is_anonymous();
        veil_page(reply).filter(|_| !is_anonymous)
    }
}

/// Screens the reads and writes of one frame. A pack of which some are refused is taken apart.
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

/// Screens a step of a backup, or an operator's request. No limit of the user applies: the server paces those.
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

/// Screens any other request. It counts against the limits, but only a listing is refused for them: clients need the
/// table and the status to route at all.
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

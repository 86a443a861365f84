//! Logins by each protocol, without sockets or threads.

use super::*;
use crate::limits::{
    TICKET_IDLE_MS, TICKET_LIFETIME_MS, TICKET_SEARCH_MS, TICKET_SEARCHES_MAX, TICKET_SHARE_MS, TICKETS_MAX,
};
use gtstore_access::{Mode, PasswordHash, Rights, Token, User};
use gtstore_protocol::http::{Decoder, Part};
use gtstore_protocol::mutant::Planted;
use gtstore_protocol::secret::Secret;
use gtstore_protocol::types::{ClientId, ClusterId, Incarnation, Now, RequestId};
use gtstore_protocol::wire::Message;
use gtstore_protocol::wire::activity::{SharedTicket, Told};
use gtstore_protocol::wire::client::{ClientRequest, DataRequest, Terms};
use gtstore_protocol::wire::codec::Writer;
use gtstore_protocol::wire::frame::Frame;
use gtstore_protocol::wire::hello::{Hello, Login, Role};
use gtstore_protocol::wire::peer::TimeLeft;

const CONN: ConnId = ConnId(1);
/// `Authorization` headers for the user `ann`, with the passwords `right` and `wrong`.
const RIGHT: &str = "Authorization: Basic YW5uOnJpZ2h0\r\n";
const WRONG: &str = "Authorization: Basic YW5uOndyb25n\r\n";
const TOKEN_ENDS_MS: u64 = 5000;

/// A node's authenticator in a secure cluster. Its one user, ann, may read the keys that begin with `ann:`.
struct Bench {
    auth: Authenticator,
    now: Now,
    out: Vec<Output>,
}

impl Bench {
    fn new() -> Self {
        let rights = Rights { read: vec!["*/ann:*".parse().unwrap()], ..Rights::default() };
        let password = PasswordHash::new(&Secret::new("right"), 1, (8, 1));
        let mut list = without_ann();
        list.users.push(Arc::new(User { password, ..User::new(2, "ann", rights) }));
        list.tokens.push(Token {
            digest: Digest::of(&token()),
            user: "ann".to_owned(),
            note: String::new(),
            created: WallMs(0),
            expires: Some(WallMs(TOKEN_ENDS_MS)),
        });
        let auth = Authenticator::new(Options {
            has_tls: true,
            holds_keys: true,
            audit: drop,
            planted: Planted::NONE,
        });
        let mut bench = Self { auth, now: Now::default(), out: Vec::new() };
        bench.with(|auth, cx| auth.set_list(cx, Arc::new(list)));
        bench
    }

    /// Calls the authenticator, and keeps the outputs of that call.
    fn with(&mut self, act: impl FnOnce(&mut Authenticator, &mut Context<'_>)) {
        let proof =
            |_| Some(Proof { peer: ([192, 0, 2, 1], 1).into(), is_encrypted: true, certificate: None });
        self.out.clear();
        act(&mut self.auth, &mut Context { now: self.now, proof: &proof, out: &mut self.out });
    }

    /// Returns the events that pass.
    fn screen(&mut self, mut events: Vec<NetEvent>) -> Vec<NetEvent> {
        self.with(|auth, cx| auth.screen(cx, None, [], &mut events));
        events
    }

    /// Completes the password check that the authenticator has requested. Returns the events that it then lets through.
    fn check(&mut self) -> Vec<NetEvent> {
        let [Output::Check { by, hash, password }] = &self.out[..] else { panic!("{:?}", self.out) };
        let (checked, mut events) = ((*by, hash.verify(password, &mut Default::default())), Vec::new());
        self.with(|auth, cx| auth.screen(cx, None, [checked], &mut events));
        events
    }

    fn hello(&mut self, role: Role, login: Option<Login>) {
        let hello = Hello::new(role, ClusterId(1), Incarnation(0));
        assert!(
            self.screen(vec![NetEvent::Authenticator(AuthEvent::Hello { conn: CONN, hello, login })])
                .is_empty()
        );
    }

    /// Whether a native read passes.
    fn reads(&mut self, key: &'static str) -> bool {
        let request = DataRequest::Get { terms: Terms { key: key.into(), ..Terms::default() } };
        let message = ClientRequest::Data { time_left: TimeLeft { ttl_ms: 1000, sent_us: 0 }, request };
        let mut body = Writer::default();
        message.encode(&mut body);
        let frame = Frame { kind: message.kind(), request: RequestId(1), body: body.into_bytes() };
        !self.screen(vec![NetEvent::Frame { conn: CONN, frame }]).is_empty()
    }

    fn pass(&mut self, ms: u64) {
        self.now = Now { mono: self.now.mono.after_ms(ms), wall: WallMs(self.now.wall.0 + ms) };
        self.screen(Vec::new());
    }

    /// Issues a session token (ticket) for the connection's login, and returns the HTTP header that presents it.
    fn ticket(&mut self, number: u128) -> String {
        let (ticket, header) = issued(number, RIGHT);
        let user = self.auth.caller(CONN).unwrap().user().map_or(0, |user| user.id);
        self.auth.open_ticket(self.now.mono, CONN, SharedTicket { user, ..ticket });
        header
    }

    fn ticket_of_ann(&mut self) -> String {
        self.screen(asked(RIGHT));
        self.check();
        self.ticket(0)
    }

    fn takes(&mut self, header: &str) -> bool {
        self.screen(asked(header));
        self.user().is_some()
    }

    fn user(&self) -> Option<String> {
        self.auth.caller(CONN).unwrap().user().map(|user| user.name.clone())
    }
}

/// A ticket for the login in a header line, and the header line that presents the ticket.
fn issued(number: u128, login: &str) -> (SharedTicket, String) {
    let login = Secret::new(login.trim_start_matches("Authorization: ").trim_end());
    let issued = issue_ticket(1, [number, 0], &login).unwrap();
    let ticket =
        SharedTicket { id: issued.id, user: 2, salt: 1, left_ms: TICKET_LIFETIME_MS, sealed: issued.sealed };
    (ticket, format!("Authorization: Bearer {}\r\n", issued.text.expose()))
}

const CLIENT: Role = Role::Client(ClientId(1));

fn without_ann() -> AccessList {
    AccessList::first(ClusterId(1), Mode::CLOSED, 1)
}

fn token() -> Secret {
    Token::secret([1, 2])
}

fn password(text: &str) -> Login {
    Login::Password { user: "ann".to_owned(), password: Secret::new(text) }
}

fn http(headers: &str) -> Request {
    let mut decoder = Decoder::default();
    decoder.extend(format!("GET /v1/status HTTP/1.1\r\nHost: localhost\r\n{headers}\r\n").as_bytes());
    let Ok(Some(Part::Request(request))) = decoder.next_part() else { panic!() };
    request
}

fn asked(headers: &str) -> Vec<NetEvent> {
    vec![NetEvent::Asked { conn: CONN, request: Ok(http(headers)) }]
}

#[test]
fn a_hello_is_admitted_only_after_its_password_is_checked() {
    let mut bench = Bench::new();
    bench.hello(CLIENT, Some(password("right")));
    assert_eq!(bench.user(), None);
    bench.check();
    assert!(matches!(bench.out[..], [Output::Admit(CONN)]));
    assert!(bench.reads("ann:1"));
}

#[test]
fn a_right_password_is_checked_once_for_all_ports_and_a_wrong_one_each_time() {
    let (mut bench, addr) = (Bench::new(), ([192, 0, 2, 1], 1).into());
    for text in ["right", "wrong", "wrong"] {
        bench.hello(CLIENT, Some(password(text)));
        bench.check();
    }
    bench.hello(CLIENT, Some(password("right")));
    assert!(matches!(bench.out[..], [Output::Admit(CONN)]));

    bench.auth.sessions.clear();
    assert_eq!((bench.screen(asked(RIGHT)).len(), bench.user().as_deref()), (1, Some("ann")));

    bench.screen(vec![NetEvent::Redis {
        conn: CONN,
        event: RedisEvent::Accepted { peer: addr, local: addr },
    }]);
    bench.with(|auth, cx| auth.log_in(cx, CONN, Some(password("right"))));
    assert!(matches!(bench.out[..], [Output::Admit(CONN), Output::LoggedIn { answer: Ok(_), .. }]));
}

#[test]
fn after_a_change_of_the_password_the_old_one_fails_and_the_new_one_is_remembered() {
    let mut bench = Bench::new();
    bench.hello(CLIENT, Some(password("right")));
    bench.check();
    let mut list = bench.auth.gate.list().clone();
    Arc::make_mut(list.users.last_mut().unwrap()).password =
        PasswordHash::new(&Secret::new("new"), 2, (8, 1));
    bench.with(|auth, cx| auth.set_list(cx, Arc::new(list)));
    for (text, user) in [("right", None), ("new", Some("ann")), ("right", None)] {
        bench.hello(CLIENT, Some(password(text)));
        bench.check();
        assert_eq!(bench.user().as_deref(), user);
    }
    bench.hello(CLIENT, Some(password("new")));
    assert!(matches!(bench.out[..], [Output::Admit(CONN)]));
}

#[test]
fn a_hello_with_a_wrong_password_is_turned_away() {
    let mut bench = Bench::new();
    bench.hello(CLIENT, Some(password("wrong")));
    bench.check();
    assert!(matches!(bench.out[..], [Output::TurnAway { conn: CONN, why: Refusal::WrongLogin }]));
    assert!(!bench.reads("ann:1"));
}

#[test]
fn a_token_does_not_let_a_server_in() {
    let mut bench = Bench::new();
    bench.hello(Role::Peer(NodeId(1)), Some(Login::Token(token())));
    assert!(matches!(&bench.out[..], [Output::TurnAway { why, .. }] if *why == Refusal::NO_MEMBER));
}

#[test]
fn a_native_request_beyond_its_rights_is_answered_at_the_door() {
    let mut bench = Bench::new();
    bench.hello(CLIENT, Some(Login::Token(token())));
    assert!(!bench.reads("bob:1"));
    assert!(matches!(bench.out[..], [Output::Refuse { conn: CONN, request: RequestId(1), .. }]));
}

#[test]
fn a_session_ends_with_its_token() {
    let mut bench = Bench::new();
    bench.hello(CLIENT, Some(Login::Token(token())));
    bench.pass(TOKEN_ENDS_MS - 1);
    assert!(bench.reads("ann:1"));
    bench.pass(1);
    assert!(!bench.reads("ann:1"));
    assert_eq!(bench.auth.deadline(), Some(bench.now.mono.after_ms(ENDED_SESSION_MS)));
    bench.pass(ENDED_SESSION_MS);
    assert!(matches!(bench.out[..], [Output::End { conn: CONN, .. }]));
}

#[test]
fn a_user_that_is_dropped_during_the_check_does_not_get_in() {
    let mut bench = Bench::new();
    bench.hello(CLIENT, Some(password("right")));
    let check = std::mem::take(&mut bench.out);
    bench.with(|auth, cx| auth.set_list(cx, Arc::new(without_ann())));
    bench.out = check;
    bench.check();
    assert!(matches!(bench.out[..], [Output::TurnAway { why: Refusal::WrongLogin, .. }]));
}

#[test]
fn each_http_request_has_the_login_of_its_own_header() {
    let mut bench = Bench::new();
    assert!(bench.screen(asked(RIGHT)).is_empty());
    assert_eq!((bench.check().len(), bench.user().as_deref()), (1, Some("ann")));
    assert_eq!(bench.screen(asked(RIGHT)).len(), 1, "the same header needs no second check");
    assert_eq!((bench.screen(asked("")).len(), bench.user()), (1, None));
    assert!(matches!(bench.out[..], [Output::Dismiss(CONN)]));
}

#[test]
fn the_body_of_an_http_request_with_a_wrong_password_is_never_read() {
    let mut bench = Bench::new();
    bench.screen(vec![NetEvent::Authenticator(AuthEvent::Head { conn: CONN, request: http(WRONG) })]);
    assert!(matches!(&bench.check()[..], [NetEvent::Asked { request: Ok(request), .. }] if !request.keeps));
    assert!(matches!(bench.out[..], [Output::Dismiss(CONN)]));
}

#[test]
fn an_unused_ticket_ends_and_so_does_its_connection() {
    let mut bench = Bench::new();
    let ticket = bench.ticket_of_ann();
    assert!(bench.takes(&ticket));
    bench.pass(TICKET_IDLE_MS);
    bench.pass(ENDED_SESSION_MS);
    assert!(matches!(bench.out[..], [Output::End { conn: CONN, .. }]));
    assert!(!bench.takes(&ticket));
}

#[test]
fn a_clock_that_is_set_back_does_not_prolong_a_ticket() {
    let mut bench = Bench::new();
    bench.pass(TICKET_LIFETIME_MS);
    let ticket = bench.ticket_of_ann();
    bench.now.wall = WallMs(0);
    assert!(bench.takes(&ticket));
    bench.pass(TICKET_IDLE_MS);
    assert!(!bench.takes(&ticket));
}

#[test]
fn a_ticket_in_use_lasts_its_lifetime_and_gets_no_other() {
    let mut bench = Bench::new();
    let ticket = bench.ticket_of_ann();
    assert!(bench.takes(&ticket));
    let second = bench.ticket(1);
    assert!(!bench.takes(&second));
    while bench.now.wall.0 < TICKET_LIFETIME_MS {
        assert!(bench.takes(&ticket));
        bench.pass(TICKET_IDLE_MS / 2);
    }
    assert!(!bench.takes(&ticket));
}

#[test]
fn a_user_with_too_many_tickets_loses_only_its_own() {
    let mut bench = Bench::new();
    let (anns, mut list) = (bench.ticket_of_ann(), bench.auth.gate.list().clone());
    list.tokens[0].user = "admin".to_owned();
    bench.with(|auth, cx| auth.set_list(cx, Arc::new(list)));
    assert!(bench.takes(&format!("Authorization: Bearer {}\r\n", token().expose())));
    let make = |number| {
        bench.pass(1);
        bench.ticket(number)
    };
    let many: Vec<_> = (1..=TICKETS_MAX as u128).map(make).collect();
    assert_eq!([&anns, &many[0], &many[1]].map(|ticket| bench.takes(ticket)), [true, false, true]);
}

#[test]
fn a_wrong_auth_leaves_a_redis_session_as_it_was() {
    let (mut bench, addr) = (Bench::new(), ([192, 0, 2, 1], 1).into());
    bench.screen(vec![NetEvent::Redis {
        conn: CONN,
        event: RedisEvent::Accepted { peer: addr, local: addr },
    }]);
    assert!(matches!(bench.out[..], [Output::Dismiss(CONN)]), "no command has asked for an answer");
    for (text, is_right) in [("right", true), ("wrong", false)] {
        bench.with(|auth, cx| auth.log_in(cx, CONN, Some(password(text))));
        bench.check();
        let [Output::Admit(CONN), Output::LoggedIn { answer, .. }] = &bench.out[..] else { panic!() };
        assert_eq!((answer.is_ok(), bench.user().as_deref()), (is_right, Some("ann")));
    }
}

#[test]
fn a_ticket_is_passed_on_when_it_is_new_and_now_and_then_while_it_is_in_use() {
    let mut bench = Bench::new();
    let header = bench.ticket_of_ann();
    for left_ms in [TICKET_LIFETIME_MS, TICKET_LIFETIME_MS - TICKET_SHARE_MS] {
        assert!(bench.takes(&header) && bench.takes(&header));
        assert!(matches!(bench.auth.take_errand(), Some(Errand::Share(it)) if it.left_ms == left_ms));
        assert_eq!(bench.auth.take_errand(), None);
        bench.pass(TICKET_SHARE_MS);
    }
}

#[test]
fn a_request_waits_for_a_ticket_of_another_server_and_its_login_is_checked_once() {
    let (mut first, mut second) = (Bench::new(), Bench::new());
    let header = first.ticket_of_ann();
    assert!(second.screen(asked(&header)).is_empty());
    let Some(Errand::Find(id)) = second.auth.take_errand() else { panic!() };
    let Told::Ticket(ticket) = first.auth.find_ticket(first.now.mono, id) else { panic!() };
    second.auth.adopt_ticket(second.now.mono, ticket);
    assert_eq!(second.auth.deadline(), Some(second.now.mono));
    second.pass(0);
    assert_eq!((second.check().len(), second.user().as_deref()), (1, Some("ann")));
    assert!(!second.takes("") && second.takes(&header));
}

#[test]
fn searches_for_unknown_tickets_are_capped_and_time_out() {
    let mut bench = Bench::new();
    let mut waits = |number| bench.screen(asked(&issued(number, RIGHT).1)).is_empty();
    assert_eq!((0..100).filter(|&number| waits(number)).count(), TICKET_SEARCHES_MAX);
    bench.pass(TICKET_SEARCH_MS);
    assert!(bench.screen(asked(&issued(0, RIGHT).1)).is_empty());
    bench.pass(TICKET_SEARCH_MS);
    assert!(matches!(bench.out[..], [Output::Dismiss(CONN)]));
}

#[test]
fn a_new_user_with_the_name_and_password_of_a_dropped_one_gets_none_of_its_tickets() {
    let (mut bench, (ticket, header)) = (Bench::new(), issued(0, RIGHT));
    bench.auth.adopt_ticket(bench.now.mono, SharedTicket { user: 99, ..ticket });
    bench.screen(asked(&header));
    bench.check();
    assert_eq!(bench.user(), None);
}

#[test]
fn a_password_that_is_changed_back_revives_no_ticket_at_a_server_that_has_not_checked_it() {
    let (mut bench, (ticket, header)) = (Bench::new(), issued(0, RIGHT));
    bench.auth.adopt_ticket(bench.now.mono, ticket);
    let mut list = bench.auth.gate.list().clone();
    Arc::make_mut(list.users.last_mut().unwrap()).password =
        PasswordHash::new(&Secret::new("right"), 2, (8, 1));
    bench.with(|auth, cx| auth.set_list(cx, Arc::new(list)));
    bench.screen(asked(&header));
    bench.check();
    assert_eq!(bench.user(), None);
    assert!(bench.takes(RIGHT) && !bench.takes(&header));
}

#[test]
fn a_server_without_tls_keeps_no_ticket() {
    let mut auth = Authenticator::new(Options { has_tls: false, ..Bench::new().auth.options });
    auth.adopt_ticket(Instant(0), issued(0, RIGHT).0);
    assert_eq!(auth.deadline(), None);
}

#[test]
fn the_connection_that_logs_out_loses_its_login_but_stays_open_for_the_response() {
    let mut bench = Bench::new();
    let header = bench.ticket_of_ann();
    assert!(bench.takes(&header));
    bench.auth.log_out(CONN);
    bench.auth.close_ticket(bench.now.mono, issued(0, RIGHT).0.id);
    bench.pass(0);
    bench.pass(ENDED_SESSION_MS);
    assert!(bench.out.is_empty() && !bench.takes("") && !bench.takes(&header));
}

#[test]
fn a_server_that_lacks_the_password_cannot_make_a_ticket_for_another_server() {
    let (mut bench, (ticket, header)) = (Bench::new(), issued(0, WRONG));
    bench.auth.adopt_ticket(bench.now.mono, ticket);
    bench.screen(asked(&header));
    bench.check();
    assert_eq!(bench.user(), None);
}

#[test]
fn a_logout_holds_against_a_check_in_progress_and_a_late_message() {
    let (mut bench, (ticket, header)) = (Bench::new(), issued(0, RIGHT));
    bench.auth.adopt_ticket(bench.now.mono, ticket.clone());
    bench.screen(asked(&header));
    bench.auth.close_ticket(bench.now.mono, ticket.id);
    bench.check();
    assert_eq!(bench.user(), None);
    assert_eq!(bench.auth.adopt_ticket(bench.now.mono, ticket), Told::TicketClosed);
    assert!(!bench.takes(&header));
}

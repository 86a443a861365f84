//! Requests as the bytes of each protocol, and what their replies say.

use super::users::{Key, Login, Wish, password_text, token_text};
use gtstore_protocol::http::{self, Part};
use gtstore_protocol::text::base64;
use gtstore_protocol::transport::{DoorEvent, NetEvent, RedisEvent};
use gtstore_protocol::types::{ClientId, ClusterId, ConnId, Incarnation, Now, OpId, RequestId, Stamp};
use gtstore_protocol::version::Content;
use gtstore_protocol::wire::client::v1::LACKS_RIGHT;
use gtstore_protocol::wire::client::{ClientReply, ClientRequest, DataRequest, DataResult, Terms, Write};
use gtstore_protocol::wire::codec::Writer;
use gtstore_protocol::wire::hello::{self, Hello, Role};
use gtstore_protocol::wire::{frame, peer::TimeLeft};

/// The value of every write.
const VALUE: &str = "v";

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Protocol {
    Native,
    Http,
    Redis,
}

/// What a reply says.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum Told {
    /// Logged in, stored or found.
    Done,
    Missing,
    /// For lack of a login or a right.
    Refused,
    /// Anything else, which nothing in a run should cause.
    Other(String),
}

impl Protocol {
    pub(super) const ALL: [Self; 3] = [Self::Native, Self::Http, Self::Redis];

    /// The event that a request causes; `None` if its bytes cannot be decoded. `login` is for the header of HTTP.
    pub(super) fn event(self, now: Now, conn: ConnId, login: Login, wish: Wish) -> Option<NetEvent> {
        let redis = |words: &[&str]| {
            let words: Vec<String> =
                words.iter().map(|word| format!("${}\r\n{word}\r\n", word.len())).collect();
            let text = format!("*{}\r\n{}", words.len(), words.concat());
            Some(NetEvent::Redis { conn, event: RedisEvent::Bytes(text.as_bytes().into()) })
        };
        let terms = |key: Key| Terms { key: key.to_string().into(), ..Terms::default() };
        match (self, wish) {
            (Self::Native, Wish::LogIn(login)) => Some(hello(conn, login)),
            (Self::Native, Wish::Read(key)) => native(now, conn, DataRequest::Get { terms: terms(key) }),
            (Self::Native, Wish::Write(key)) => {
                let (content, op) = (Content::Value(VALUE.into()), OpId { client: ClientId(1), seq: key.1 });
                let write = Write {
                    content,
                    context: None,
                    op,
                    attempt: 0,
                    stamp: Stamp::at(now.wall),
                    ttl_ms: None,
                };
                native(now, conn, DataRequest::Put { terms: terms(key), write })
            }
            (Self::Http, Wish::LogIn(_)) => None,
            (Self::Http, Wish::Read(key)) => web(conn, login, ("GET", key, "")),
            (Self::Http, Wish::Write(key)) => web(conn, login, ("PUT", key, VALUE)),
            (Self::Redis, Wish::LogIn(Login::Nothing)) => redis(&["AUTH", "nobody", "nothing"]),
            (Self::Redis, Wish::LogIn(Login::Password(name, it))) => {
                redis(&["AUTH", name, password_text(it).expose()])
            }
            (Self::Redis, Wish::LogIn(Login::Token(it))) => redis(&["AUTH", token_text(it).expose()]),
            (Self::Redis, Wish::Read(key)) => redis(&["GET", &key.to_string()]),
            (Self::Redis, Wish::Write(key)) => redis(&["SET", &key.to_string(), VALUE]),
        }
    }
}

impl Told {
    pub(super) fn of_native(reply: &ClientReply) -> Self {
        let says_login = |text: &str| text.contains("is wrong, or has expired");
        match reply {
            ClientReply::Data(reply) => match &reply.result {
                DataResult::Stored { .. } | DataResult::Found { .. } => Self::Done,
                DataResult::Missing { .. } => Self::Missing,
                DataResult::Refused(why) => Self::Other(format!("{why:?}")),
            },
            ClientReply::Error(text) if text.contains(LACKS_RIGHT) || says_login(text) => Self::Refused,
            other => Self::Other(format!("{other:?}")),
        }
    }

    pub(super) fn of_http(response: &http::Response) -> Self {
        match response.status {
            200..300 => Self::Done,
            404 => Self::Missing,
            401 | 403 => Self::Refused,
            _ => Self::Other(String::from_utf8_lossy(&response.body).into_owned()),
        }
    }

    /// The replies in some bytes of RESP.
    pub(super) fn of_redis(bytes: &[u8]) -> Vec<Self> {
        let told = |line: &str| match line.split(' ').next() {
            Some("+OK" | "$1") => Self::Done,
            Some("$-1") => Self::Missing,
            Some("-NOAUTH" | "-NOPERM" | "-WRONGPASS") => Self::Refused,
            _ => Self::Other(line.to_owned()),
        };
        String::from_utf8_lossy(bytes).lines().filter(|&line| line != VALUE).map(told).collect()
    }
}

fn hello(conn: ConnId, login: Login) -> NetEvent {
    let login = match login {
        Login::Nothing => None,
        Login::Password(name, it) => {
            Some(hello::Login::Password { user: name.to_owned(), password: password_text(it) })
        }
        Login::Token(it) => Some(hello::Login::Token(token_text(it))),
    };
    let hello = Hello::new(Role::Client(ClientId(1)), ClusterId(0), Incarnation(0));
    NetEvent::Door(DoorEvent::Hello { conn, hello, login })
}

fn native(now: Now, conn: ConnId, request: DataRequest) -> Option<NetEvent> {
    let message = ClientRequest::Data { time_left: TimeLeft { ttl_ms: 5000, sent_us: now.mono.0 }, request };
    let (mut out, mut decoder) = (Writer::default(), frame::Decoder::default());
    frame::write_frame(&mut out, RequestId(1), &message);
    decoder.extend(&out.into_bytes());
    Some(NetEvent::Frame { conn, frame: decoder.next_frame(1 << 10).ok()?? })
}

fn web(conn: ConnId, login: Login, (method, key, body): (&str, Key, &str)) -> Option<NetEvent> {
    let header = match login {
        Login::Nothing => String::new(),
        Login::Password(name, it) => {
            format!(
                "Authorization: Basic {}\r\n",
                base64(format!("{name}:{}", password_text(it).expose()).as_bytes())
            )
        }
        Login::Token(it) => format!("Authorization: Bearer {}\r\n", token_text(it).expose()),
    };
    let head =
        format!("{method} /v1/kv/{key} HTTP/1.1\r\nHost: 192.0.2.100\r\nContent-Length: {}\r\n", body.len());
    let mut decoder = http::Decoder::default();
    decoder.extend(format!("{head}{header}\r\n{body}").as_bytes());
    let Part::Request(request) = decoder.next_part().ok()?? else { return None };
    Some(NetEvent::Asked { conn, request: Ok(request) })
}

//! Requests as the bytes of each protocol, and what their replies say.

use super::users::{Key, Login, Wish, password_text, token_text};
use crate::process::ProcId;
use crate::resp;
use crate::world::{Received, World};
use gtstore_protocol::http;
use gtstore_protocol::text::base64;
use gtstore_protocol::types::{ClientId, ConnId, Now, OpId, RequestId, Stamp};
use gtstore_protocol::version::Content;
use gtstore_protocol::wire::client::v1::LACKS_RIGHT;
use gtstore_protocol::wire::client::{ClientReply, ClientRequest, DataRequest, DataResult, Terms, Write};
use gtstore_protocol::wire::hello;
use gtstore_protocol::wire::peer::TimeLeft;
use gtstore_values::reply::Reply;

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
    /// The request was refused for lack of a login or a right.
    Refused,
    /// Anything else, which nothing in a run should cause.
    Other(String),
}

impl Protocol {
    pub(super) const ALL: [Self; 3] = [Self::Native, Self::Http, Self::Redis];

    /// Connects to a node. A native client's Hello has the `login`.
    pub(super) fn connect(self, world: &mut World, node: ProcId, login: Login) -> ConnId {
        match self {
            Self::Native => world.connect_native(node, in_hello(login)),
            Self::Http => world.connect(node),
            Self::Redis => world.connect_redis(node),
        }
    }

    /// Sends a request. `login` is for the header of HTTP.
    pub(super) fn send(self, world: &mut World, now: Now, conn: ConnId, login: Login, wish: Wish) {
        let redis = |world: &mut World, words: &[&str]| {
            world.send_resp(conn, resp::encode(words.iter().copied()).as_bytes());
        };
        let native = |world: &mut World, request: DataRequest| {
            let time_left = TimeLeft { ttl_ms: 5000, sent_us: now.mono.0 };
            world.send_native(conn, RequestId(1), &ClientRequest::Data { time_left, request });
        };
        let terms = |key: Key| Terms { key: key.to_string().into(), ..Terms::default() };
        match (self, wish) {
            // Nothing to send: a native client logs in with its Hello, and HTTP with each request.
            (Self::Native | Self::Http, Wish::LogIn(_)) => {}
            (Self::Native, Wish::Read(key)) => native(world, DataRequest::Get { terms: terms(key) }),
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
                native(world, DataRequest::Put { terms: terms(key), write });
            }
            (Self::Http, Wish::Read(key)) => {
                world.send_http(conn, &format!("GET /v1/kv/{key}"), &login_header(login), "");
            }
            (Self::Http, Wish::Write(key)) => {
                world.send_http(conn, &format!("PUT /v1/kv/{key}"), &login_header(login), VALUE);
            }
            (Self::Redis, Wish::LogIn(Login::Nothing)) => redis(world, &["AUTH", "nobody", "nothing"]),
            (Self::Redis, Wish::LogIn(Login::Password(name, it))) => {
                redis(world, &["AUTH", name, password_text(it).expose()]);
            }
            (Self::Redis, Wish::LogIn(Login::Token(it))) => redis(world, &["AUTH", token_text(it).expose()]),
            (Self::Redis, Wish::Read(key)) => redis(world, &["GET", &key.to_string()]),
            (Self::Redis, Wish::Write(key)) => redis(world, &["SET", &key.to_string(), VALUE]),
        }
    }
}

impl Told {
    pub(super) fn of(received: &Received) -> Self {
        match received {
            Received::Welcome => Self::Done,
            Received::TurnedAway => Self::Refused,
            Received::Native(reply) => Self::of_native(reply),
            Received::Http(response) => Self::of_http(response),
            Received::Redis(reply) => Self::of_redis(reply),
            Received::Watch(..) => Self::Other(format!("{received:?}")),
        }
    }

    fn of_native(reply: &ClientReply) -> Self {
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

    fn of_http(response: &http::Response) -> Self {
        match response.status {
            200..300 => Self::Done,
            404 => Self::Missing,
            401 | 403 => Self::Refused,
            _ => Self::Other(String::from_utf8_lossy(&response.body).into_owned()),
        }
    }

    fn of_redis(reply: &Reply) -> Self {
        let is_refusal = |text: &str| ["NOAUTH", "NOPERM", "WRONGPASS"].iter().any(|it| text.starts_with(it));
        match reply {
            _ if *reply == Reply::OK || resp::text(reply) == Some(VALUE) => Self::Done,
            Reply::Nil => Self::Missing,
            Reply::Error(error) if is_refusal(&error.text) => Self::Refused,
            other => Self::Other(format!("{other:?}")),
        }
    }
}

fn in_hello(login: Login) -> Option<hello::Login> {
    match login {
        Login::Nothing => None,
        Login::Password(name, it) => {
            Some(hello::Login::Password { user: name.to_owned(), password: password_text(it) })
        }
        Login::Token(it) => Some(hello::Login::Token(token_text(it))),
    }
}

fn login_header(login: Login) -> String {
    match login {
        Login::Nothing => String::new(),
        Login::Password(name, it) => {
            format!(
                "Authorization: Basic {}\r\n",
                base64(format!("{name}:{}", password_text(it).expose()).as_bytes())
            )
        }
        Login::Token(it) => format!("Authorization: Bearer {}\r\n", token_text(it).expose()),
    }
}

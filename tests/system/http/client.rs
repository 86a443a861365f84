//! The least of an HTTP client: what it sends is in the test, word for word.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;

/// A connection.
pub struct Http {
    stream: BufReader<TcpStream>,
    addr: String,
}

/// An answer.
#[derive(Debug)]
pub struct Answer {
    /// The status code.
    pub status: u16,
    /// The header lines, as they came.
    pub head: String,
    /// The body.
    pub body: Vec<u8>,
}

/// The header line of a login as `USER:PASSWORD`.
pub fn basic(login: impl AsRef<[u8]>) -> String {
    format!("Authorization: Basic {}\r\n", STANDARD.encode(login))
}

impl Answer {
    /// The value of a header.
    pub fn header(&self, name: &str) -> Option<String> {
        let mut lines = self.head.lines().filter_map(|line| line.split_once(": "));
        lines.find(|line| line.0.eq_ignore_ascii_case(name)).map(|line| line.1.trim().to_owned())
    }

    /// The body as text.
    pub fn text(&self) -> String {
        String::from_utf8_lossy(&self.body).into_owned()
    }

    /// The body as JSON.
    pub fn json(&self) -> serde_json::Value {
        serde_json::from_slice(&self.body).unwrap_or_else(|error| panic!("{error}: {self:?}"))
    }
}

impl Http {
    /// Connects to `HOST:PORT`.
    pub fn to(addr: &str) -> Self {
        let stream = TcpStream::connect(addr).unwrap();
        stream.set_read_timeout(Some(crate::common::PATIENCE)).unwrap();
        Self { stream: BufReader::new(stream), addr: addr.to_owned() }
    }

    /// Sends bytes as they are.
    pub fn send(&mut self, bytes: &[u8]) {
        self.stream.get_mut().write_all(bytes).unwrap();
    }

    /// The same, if the other side takes them.
    pub fn try_send(&mut self, bytes: &[u8]) -> std::io::Result<()> {
        self.stream.get_mut().write_all(bytes)
    }

    /// One request and its answer. `lines` are further headers, each with its end.
    ///
    /// Like a pool of connections, it first replaces one that was closed while idle, as by a node without a majority.
    /// Such a node may also close it just as the request arrives, so a GET is then sent again.
    pub fn ask(&mut self, method: &str, target: &str, lines: &str, body: &[u8]) -> Answer {
        let socket = self.stream.get_ref();
        socket.set_nonblocking(true).unwrap();
        let is_closed = socket.peek(&mut [0]).is_ok_and(|count| count == 0);
        socket.set_nonblocking(false).unwrap();
        if is_closed {
            *self = Self::to(&self.addr);
        }
        let answer = self.try_ask(method, target, lines, body);
        answer.unwrap_or_else(|| {
            assert_eq!(method, "GET", "the server has closed the connection");
            crate::common::wait_until("an answer", || {
                *self = Self::to(&self.addr);
                self.try_ask(method, target, lines, body)
            })
        })
    }

    /// The same on this very connection, unless the other side closes the connection.
    pub fn try_ask(&mut self, method: &str, target: &str, lines: &str, body: &[u8]) -> Option<Answer> {
        let length = body.len();
        let head = format!(
            "{method} {target} HTTP/1.1\r\nHost: localhost\r\nContent-Length: {length}\r\n{lines}\r\n"
        );
        self.try_send(&[head.as_bytes(), body].concat()).ok()?;
        self.stream.fill_buf().ok()?.first()?;
        Some(self.answer(method))
    }

    /// Reads a value or whatever else there is.
    pub fn get(&mut self, target: &str) -> Answer {
        self.ask("GET", target, "", b"")
    }

    /// The next line; empty at the end.
    pub fn line(&mut self) -> String {
        let mut line = String::new();
        self.stream.read_line(&mut line).unwrap();
        line
    }

    /// Waits for the first answer of this connection, and leaves it unread. Returns whether its status is 200.
    pub fn peek_ok(&self) -> bool {
        let mut start = [0; 12];
        let count = self.stream.get_ref().peek(&mut start).unwrap();
        start[..count].ends_with(b" 200")
    }

    /// The next answer, to a request of this method.
    pub fn answer(&mut self, method: &str) -> Answer {
        let first = self.line();
        let status = first.split(' ').nth(1).and_then(|code| code.parse().ok());
        let status = status.unwrap_or_else(|| panic!("no answer: {first:?}"));
        let mut head = String::new();
        loop {
            let line = self.line();
            if line.trim().is_empty() {
                break;
            }
            head += &line;
        }
        let mut answer = Answer { status, head, body: Vec::new() };
        let length: Option<usize> = answer.header("content-length").map(|text| text.parse().unwrap());
        if let Some(length) = length.filter(|_| method != "HEAD") {
            answer.body.resize(length, 0);
            self.stream.read_exact(&mut answer.body).unwrap();
        }
        answer
    }

    /// Reads lines until one contains this text.
    pub fn line_with(&mut self, text: &str) {
        let mut lines = std::iter::repeat_with(|| self.line()).take_while(|line| !line.is_empty());
        assert!(lines.any(|line| line.contains(text)), "the connection ended before {text:?}");
    }

    /// Whether the other side has closed; waits for it.
    pub fn is_closed(&mut self) -> bool {
        self.stream.read(&mut [0]).map_or(true, |count| count == 0)
    }
}

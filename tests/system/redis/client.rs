//! A small blocking Redis client, for our nodes and for a real Redis alike. It shares no code with the server.

use crate::common::PATIENCE;
use crate::common::process::Server;
use std::fmt;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::TcpStream;

/// A reply in RESP2 or RESP3.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Value {
    Status(String),
    Error(String),
    Integer(i64),
    Bulk(Vec<u8>),
    /// `$-1` and `_`.
    Nil,
    /// `*-1`.
    NilArray,
    Array(Vec<Value>),
    Set(Vec<Value>),
    Map(Vec<(Value, Value)>),
    /// Any other type of RESP3: its first byte, and its text.
    Other(char, String),
}

/// One connection.
pub struct Client(BufReader<TcpStream>);

/// Where a node answers the Redis protocol.
pub fn addr_of(node: &mut Server) -> String {
    node.process().said.after(": Redis protocol at ")
}

/// A command as an array of bulk strings.
pub fn encode(args: &[impl AsRef<[u8]>]) -> Vec<u8> {
    let mut bytes = format!("*{}\r\n", args.len()).into_bytes();
    for arg in args.iter().map(AsRef::as_ref) {
        bytes.extend([format!("${}\r\n", arg.len()).as_bytes(), arg, b"\r\n"].concat());
    }
    bytes
}

impl Client {
    pub fn connect(addr: &str) -> io::Result<Self> {
        let socket = TcpStream::connect(addr)?;
        socket.set_nodelay(true)?;
        socket.set_read_timeout(Some(PATIENCE))?;
        Ok(Self(BufReader::new(socket)))
    }

    pub fn of(node: &mut Server) -> Self {
        Self::connect(&addr_of(node)).unwrap()
    }

    /// Runs a command whose words are separated by spaces, and shows its reply as [`Value`] does.
    #[track_caller]
    pub fn ask(&mut self, line: &str) -> String {
        self.run(line).to_string()
    }

    /// Runs a command whose words are separated by spaces.
    #[track_caller]
    pub fn run(&mut self, line: &str) -> Value {
        self.call(&line.split(' ').collect::<Vec<_>>()).unwrap()
    }

    pub fn call(&mut self, args: &[impl AsRef<[u8]>]) -> io::Result<Value> {
        self.send(&encode(args))?;
        self.receive()
    }

    /// Sends any bytes.
    pub fn send(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.0.get_mut().write_all(bytes)
    }

    pub fn socket(&self) -> &TcpStream {
        self.0.get_ref()
    }

    /// Reads one reply. A closed connection is an error.
    pub fn receive(&mut self) -> io::Result<Value> {
        let mut line = Vec::new();
        self.0.read_until(b'\n', &mut line)?;
        let [kind, text @ .., b'\r', b'\n'] = &line[..] else {
            return Err(io::ErrorKind::UnexpectedEof.into());
        };
        let text = String::from_utf8_lossy(text).into_owned();
        let count = || text.parse::<usize>().unwrap();
        Ok(match (kind, &text[..]) {
            (b'+', _) => Value::Status(text),
            (b'-', _) => Value::Error(text),
            (b':', _) => Value::Integer(text.parse().unwrap()),
            (b'_', _) | (b'$', "-1") => Value::Nil,
            (b'*', "-1") => Value::NilArray,
            (b'$', _) => Value::Bulk(self.bulk(count())?),
            (b'=', _) => Value::Other('=', String::from_utf8_lossy(&self.bulk(count())?).into_owned()),
            (b'*', _) => Value::Array((0..count()).map(|_| self.receive()).collect::<Result<_, _>>()?),
            (b'>', _) => {
                let items = (0..count()).map(|_| self.receive()).collect::<Result<_, _>>()?;
                Value::Other('>', Value::Array(items).to_string())
            }
            (b'~', _) => Value::Set((0..count()).map(|_| self.receive()).collect::<Result<_, _>>()?),
            (b'%', _) => {
                let pairs = (0..count()).map(|_| Ok((self.receive()?, self.receive()?)));
                Value::Map(pairs.collect::<io::Result<_>>()?)
            }
            (b',' | b'#' | b'(', _) => Value::Other(char::from(*kind), text),
            _ => panic!("not a reply: {}", line.escape_ascii()),
        })
    }

    fn bulk(&mut self, length: usize) -> io::Result<Vec<u8>> {
        let mut bytes = vec![0; length + 2];
        self.0.read_exact(&mut bytes)?;
        assert_eq!(bytes.split_off(length), b"\r\n");
        Ok(bytes)
    }
}

impl Value {
    /// The elements of an array or a set.
    #[track_caller]
    pub fn items(&self) -> &[Value] {
        match self {
            Value::Array(items) | Value::Set(items) => items,
            other => panic!("not an array: {other}"),
        }
    }

    /// The text of a bulk string.
    #[track_caller]
    pub fn text(&self) -> String {
        match self {
            Value::Bulk(bytes) => String::from_utf8_lossy(bytes).into_owned(),
            other => panic!("not a bulk string: {other}"),
        }
    }
}

/// `OK`, `-ERR text`, `7`, `"bulk"`, `nil`, `nil[]`, `[1, "a"]`, `~[1]`, `{"a": 1}`, `,1.5`.
impl fmt::Display for Value {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Value::Status(text) => f.write_str(text),
            Value::Error(text) => write!(f, "-{text}"),
            Value::Integer(number) => write!(f, "{number}"),
            Value::Bulk(bytes) => write!(f, "\"{}\"", bytes.escape_ascii()),
            Value::Nil => f.write_str("nil"),
            Value::NilArray => f.write_str("nil[]"),
            Value::Array(items) => write!(f, "{items:?}"),
            Value::Set(items) => write!(f, "~{items:?}"),
            Value::Map(pairs) => {
                f.debug_map().entries(pairs.iter().map(|(key, value)| (key, value))).finish()
            }
            Value::Other(kind, text) => write!(f, "{kind}{text}"),
        }
    }
}

impl fmt::Debug for Value {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

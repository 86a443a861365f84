//! The light client of all servers: a closed loop over many connections.
//!
//! A [`Protocol`] encodes requests and delimits replies. The loop is the same for all servers.

use mio::net::TcpStream;
use mio::{Events, Interest, Poll, Token};
use std::collections::{BTreeMap, VecDeque};
use std::io::{self, Read, Write};
use std::net::SocketAddr;
use std::time::{Duration, Instant};

const SCRATCH_BYTES: usize = 256 << 10;
const PATIENCE: Duration = Duration::from_secs(10);
pub const FILL_PIPELINE: usize = 16;
const FILL_ATTEMPTS: usize = 5;
/// The offset of a key's number, which is decimal.
const DIGITS_AT: usize = 5;

/// One connection's protocol. Replies are assumed to arrive in request order. If they do not, individual latencies are
/// mismatched but the quantiles barely change.
pub trait Protocol {
    /// Appends the connection's preamble.
    fn open(&mut self, _out: &mut Vec<u8>) {}
    /// Appends a request for a 16-byte key: a put if there is a value, otherwise a get.
    fn ask(&mut self, key: &[u8], value: Option<&[u8]>, out: &mut Vec<u8>);
    /// Appends a transaction that puts the value under each of these key numbers.
    fn ask_transaction(&mut self, _keys: &[u32], _value: &[u8], _out: &mut Vec<u8>) {
        unreachable!("only stores with transactions are in their tables");
    }
    /// Appends the requests that `ask` has held back in order to send them together.
    fn end_batch(&mut self, _out: &mut Vec<u8>) {}
    /// Parses replies from `input`. Returns the bytes consumed and the requests answered, or an error for a failed
    /// request or a missing key. May append control messages to `out`.
    fn hear(&mut self, input: &[u8], out: &mut Vec<u8>) -> Result<(usize, usize), String>;
    /// The reason for each refusal among the replies just parsed. Only for a server that sheds load.
    fn take_refusals(&mut self) -> Vec<String> {
        Vec::new()
    }
}

/// The key numbers of one request.
pub enum Keys {
    One(u32),
    /// They differ from each other, because etcd refuses to put a key twice.
    Transaction(Vec<u32>),
}

impl From<u32> for Keys {
    fn from(number: u32) -> Self {
        Self::One(number)
    }
}

/// The number of refused requests, by reason.
pub type Refusals = BTreeMap<String, u64>;

/// The result of a load. The figures count only successful operations.
#[derive(Clone, Debug)]
pub struct Outcome {
    pub operations: u64,
    pub per_second: f64,
    pub p50_us: f64,
    pub p99_us: f64,
    pub refusals: Refusals,
}

/// Connections to one set of servers. They stay open between loads, so that accepting them is not measured.
pub struct Driver {
    poll: Poll,
    conns: Vec<Conn>,
}

struct Conn {
    socket: TcpStream,
    protocol: Box<dyn Protocol>,
    input: Vec<u8>,
    output: Vec<u8>,
    asked: VecDeque<Instant>,
}

impl Driver {
    /// Opens `count` connections, spread over the servers.
    pub fn connect(
        servers: &[SocketAddr],
        count: usize,
        protocol: impl Fn() -> Box<dyn Protocol>,
    ) -> Result<Self, String> {
        let poll = Poll::new().map_err(failed)?;
        let conns = (0..count).map(|at| Conn::open(&poll, at, servers[at % servers.len()], protocol()));
        Ok(Self { conns: conns.collect::<Result<_, _>>().map_err(failed)?, poll })
    }

    /// Puts every key. Starts over if a put was refused.
    pub fn fill(&mut self, keys: u32, value: &[u8]) -> Result<(), String> {
        for _ in 0..FILL_ATTEMPTS {
            let Outcome { refusals, .. } = self.run(0..keys, Some(value), FILL_PIPELINE, Duration::MAX)?;
            if refusals.is_empty() {
                return Ok(());
            }
            eprintln!("while filling: {refusals:?}");
        }
        Err("not all keys could be stored".to_owned())
    }

    /// Keeps `pipeline` requests in flight on each connection until `keys` or `duration` ends. They are puts if there
    /// is a value, otherwise gets.
    pub fn run(
        &mut self,
        mut keys: impl Iterator<Item = impl Into<Keys>>,
        value: Option<&[u8]>,
        pipeline: usize,
        duration: Duration,
    ) -> Result<Outcome, String> {
        let (mut took_us, mut refusals) = (Vec::new(), Refusals::new());
        let mut events = Events::with_capacity(1024);
        let mut scratch = vec![0; SCRATCH_BYTES];
        let began = Instant::now();
        let mut now = began;
        for conn in &mut self.conns {
            conn.ask(keys.by_ref().take(pipeline), value, now);
        }
        while self.conns.iter().any(|conn| !conn.asked.is_empty()) {
            self.poll.poll(&mut events, Some(PATIENCE)).map_err(failed)?;
            if events.is_empty() {
                return Err(format!("requests were not answered within {} s", PATIENCE.as_secs()));
            }
            now = Instant::now();
            let is_over = now - began >= duration;
            for event in &events {
                let conn = &mut self.conns[event.token().0];
                let answered = conn.hear(&mut scratch, now, &mut took_us)?;
                for reason in conn.protocol.take_refusals() {
                    took_us.pop();
                    *refusals.entry(reason).or_default() += 1;
                }
                conn.ask(keys.by_ref().take(if is_over { 0 } else { answered }), value, now);
            }
        }
        took_us.sort_unstable();
        let count = took_us.len() as f64;
        let quantile = |part: f64| took_us.get((count * part) as usize).map_or(f64::NAN, |us| f64::from(*us));
        Ok(Outcome {
            operations: took_us.len() as u64,
            per_second: count / (now - began).as_secs_f64(),
            p50_us: quantile(0.5),
            p99_us: quantile(0.99),
            refusals,
        })
    }
}

fn failed(error: io::Error) -> String {
    format!("the load failed: {error}")
}

impl Conn {
    fn open(poll: &Poll, at: usize, server: SocketAddr, protocol: Box<dyn Protocol>) -> io::Result<Self> {
        let socket = std::net::TcpStream::connect(server)?;
        socket.set_nodelay(true)?;
        socket.set_nonblocking(true)?;
        let mut socket = TcpStream::from_std(socket);
        poll.registry().register(&mut socket, Token(at), Interest::READABLE | Interest::WRITABLE)?;
        let mut conn =
            Self { socket, protocol, input: Vec::new(), output: Vec::new(), asked: VecDeque::new() };
        conn.protocol.open(&mut conn.output);
        conn.flush();
        Ok(conn)
    }

    /// Sends requests, after any bytes that are still queued.
    fn ask(&mut self, requests: impl Iterator<Item = impl Into<Keys>>, value: Option<&[u8]>, now: Instant) {
        for keys in requests {
            match keys.into() {
                Keys::One(number) => self.protocol.ask(&key(number), value, &mut self.output),
                Keys::Transaction(numbers) => {
                    self.protocol.ask_transaction(&numbers, value.unwrap_or_default(), &mut self.output);
                }
            }
            self.asked.push_back(now);
        }
        self.protocol.end_batch(&mut self.output);
        self.flush();
    }

    /// Reads replies and returns their number.
    fn hear(&mut self, scratch: &mut [u8], now: Instant, took_us: &mut Vec<u32>) -> Result<usize, String> {
        while let Ok(count) = self.socket.read(scratch) {
            self.input.extend_from_slice(&scratch[..count]);
            if count == 0 {
                return Err("a server has closed its connection".to_owned());
            }
            if count < scratch.len() {
                break;
            }
        }
        let (done, answered) = self.protocol.hear(&self.input, &mut self.output)?;
        self.input.drain(..done);
        let asked = self.asked.drain(..answered);
        took_us.extend(asked.map(|asked| now.duration_since(asked).as_micros() as u32));
        Ok(answered)
    }

    fn flush(&mut self) {
        if !self.output.is_empty()
            && let Ok(count) = self.socket.write(&self.output)
        {
            self.output.drain(..count);
        }
    }
}

/// The key with this number.
pub fn key(mut number: u32) -> [u8; super::floor::KEY_BYTES] {
    let mut key = *b"load:00000000000";
    for digit in key[DIGITS_AT..].iter_mut().rev() {
        *digit = b'0' + (number % 10) as u8;
        number /= 10;
    }
    key
}

/// The number that a key was made from.
pub fn key_number(key: &[u8]) -> u32 {
    key[DIGITS_AT..].iter().fold(0, |number, digit| number * 10 + u32::from(digit - b'0'))
}

/// Pseudorandom key numbers (xorshift), the same in every run.
pub struct Random(u64);

impl Random {
    pub fn new(seed: usize) -> Self {
        Self((seed as u64 + 1).wrapping_mul(0x9e37_79b9_7f4a_7c15))
    }

    pub fn below(&mut self, count: u32) -> u32 {
        self.0 ^= self.0 << 13;
        self.0 ^= self.0 >> 7;
        self.0 ^= self.0 << 17;
        (self.0 >> 32) as u32 % count
    }

    /// `wanted` different numbers below `count`, which must be at least as large.
    pub fn distinct(&mut self, wanted: u32, count: u32) -> Vec<u32> {
        let mut numbers = Vec::with_capacity(wanted as usize);
        while numbers.len() < wanted as usize {
            let number = self.below(count);
            if !numbers.contains(&number) {
                numbers.push(number);
            }
        }
        numbers
    }

    /// Each number below `count` once.
    pub fn shuffled(&mut self, count: u32) -> Vec<u32> {
        let mut numbers: Vec<_> = (0..count).collect();
        (1..count).for_each(|at| numbers.swap(at as usize, self.below(at + 1) as usize));
        numbers
    }
}

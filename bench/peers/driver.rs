//! The client of every server but GTStore's: a closed loop over many connections.
//!
//! A [`Protocol`] encodes requests and delimits replies. The loop is the same for all servers.

use mio::net::TcpStream;
use mio::{Events, Interest, Poll, Token};
use std::collections::VecDeque;
use std::io::{self, Read, Write};
use std::net::SocketAddr;
use std::time::{Duration, Instant};

const SCRATCH_BYTES: usize = 256 << 10;
const PATIENCE: Duration = Duration::from_secs(10);

/// One connection's protocol. Replies are assumed to arrive in request order. If they do not, individual latencies are
/// mismatched but the quantiles barely change.
pub trait Protocol {
    /// Appends the connection's preamble.
    fn open(&mut self, _out: &mut Vec<u8>) {}
    /// Appends a request for a 16-byte key: a put if there is a value, otherwise a get.
    fn ask(&mut self, key: &[u8], value: Option<&[u8]>, out: &mut Vec<u8>);
    /// Parses replies from `input`. Returns the bytes consumed and the requests answered, or an error for a failed
    /// request. May append control messages to `out`.
    fn hear(&mut self, input: &[u8], out: &mut Vec<u8>) -> Result<(usize, usize), String>;
}

/// The parameters of a load.
#[derive(Clone, Copy, Debug)]
pub struct Load {
    pub is_put: bool,
    pub conns: usize,
    pub pipeline: usize,
    pub keys: u64,
    pub duration: Duration,
}

/// The result of a load.
#[derive(Clone, Copy, Debug)]
pub struct Outcome {
    pub operations: u64,
    pub per_second: f64,
    pub p50_us: f64,
    pub p99_us: f64,
}

struct Conn {
    socket: TcpStream,
    protocol: Box<dyn Protocol>,
    input: Vec<u8>,
    output: Vec<u8>,
    asked: VecDeque<Instant>,
}

/// Keeps `load.pipeline` requests in flight on each connection for `load.duration`. Connections are spread over the
/// servers.
pub fn drive(
    servers: &[SocketAddr],
    protocol: impl Fn() -> Box<dyn Protocol>,
    load: &Load,
) -> Result<Outcome, String> {
    let told = |error: io::Error| format!("the load failed: {error}");
    let mut poll = Poll::new().map_err(told)?;
    let mut conns = Vec::new();
    for (at, server) in servers.iter().cycle().take(load.conns).enumerate() {
        conns.push(Conn::open(&poll, at, *server, protocol()).map_err(told)?);
    }
    let (mut keys, mut took_us) = (Keys::new(load.keys), Vec::new());
    let value = load.is_put.then_some([b'v'; super::floor::VALUE_BYTES]);
    let began = Instant::now();
    for conn in &mut conns {
        conn.ask(load.pipeline, &mut keys, value.as_ref().map(<[u8; _]>::as_slice), began);
        conn.flush();
    }
    let mut events = Events::with_capacity(1024);
    let mut scratch = vec![0; SCRATCH_BYTES];
    let (mut now, mut in_flight) = (began, load.conns * load.pipeline);
    while in_flight > 0 {
        poll.poll(&mut events, Some(PATIENCE)).map_err(told)?;
        if events.is_empty() {
            return Err(format!("{in_flight} requests were not answered within {} s", PATIENCE.as_secs()));
        }
        now = Instant::now();
        let is_over = now >= began + load.duration;
        for event in &events {
            let Some(conn) = conns.get_mut(event.token().0) else { continue };
            let answered = conn.hear(&mut scratch, now, &mut took_us)?;
            if is_over {
                in_flight -= answered;
            } else {
                conn.ask(answered, &mut keys, value.as_ref().map(<[u8; _]>::as_slice), now);
            }
            conn.flush();
        }
    }
    took_us.sort_unstable();
    let quantile = |part: f64| f64::from(took_us[(took_us.len() as f64 * part) as usize]);
    Ok(Outcome {
        operations: took_us.len() as u64,
        per_second: took_us.len() as f64 / (now - began).as_secs_f64(),
        p50_us: quantile(0.5),
        p99_us: quantile(0.99),
    })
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
        Ok(conn)
    }

    fn ask(&mut self, count: usize, keys: &mut Keys, value: Option<&[u8]>, now: Instant) {
        for _ in 0..count {
            self.protocol.ask(&keys.next(), value, &mut self.output);
            self.asked.push_back(now);
        }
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

/// Keys of 16 bytes in an order that looks random (xorshift), the same in every run.
struct Keys {
    state: u64,
    count: u64,
}

impl Keys {
    fn new(count: u64) -> Self {
        Self { state: 0x9e37_79b9_7f4a_7c15, count }
    }

    fn next(&mut self) -> [u8; super::floor::KEY_BYTES] {
        self.state ^= self.state << 13;
        self.state ^= self.state >> 7;
        self.state ^= self.state << 17;
        let mut key = *b"load:00000000000";
        let mut number = self.state % self.count;
        for digit in key[5..].iter_mut().rev() {
            *digit = b'0' + (number % 10) as u8;
            number /= 10;
        }
        key
    }
}

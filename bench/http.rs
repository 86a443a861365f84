//! Benchmarks and fuzzes the gateway's HTTP parser.
//!
//! `cargo bench --bench http` measures. `cargo bench --bench http -- --inputs 10000000 [--seed 7]` sends it
//! that many random and damaged requests instead, cut at random; a panic ends it, with the input.
//! `... -- --node HOST:PORT --http HOST:PORT --pid PID [--reads 20000]` reads one key of a running node again and
//! again, by our own protocol and over HTTP in turn, and reports the node's CPU time per read.

#![allow(clippy::unwrap_used, clippy::print_stdout, clippy::print_stderr)]

use gtstore::client::Store;
use gtstore_ports::gateway::{Compat, Gateway, Hosts, Input, Options, Output};
use gtstore_protocol::http::{Decoder, Part};
use gtstore_protocol::machine::Machine;
use gtstore_protocol::types::{ClientId, ConnId, Instant, Now, WallMs};
use gtstore_protocol::wire::client::ClientReply;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time;

/// Valid requests to mutate.
const WHOLE: &[&[u8]] = &[
    b"GET /v1/kv/greeting HTTP/1.1\r\nHost: localhost:8401\r\nUser-Agent: curl/8\r\nAccept: */*\r\n\r\n",
    b"PUT /v1/kv/a%20b?w=2&ttl=5 HTTP/1.1\r\nHost: [::1]\r\nContent-Length: 5\r\n\r\nhello",
    b"POST /v1/batch HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\n2\r\n{}\r\n0\r\nX: y\r\n\r\n",
    b"POST /v1/batch HTTP/1.1\r\nHost: 1.1.1.1\r\nContent-Length: 45\r\n\r\n\
      {\"operations\":[{\"op\":\"delete\",\"key\":\"kkkkk\"}]}",
    b"PUT /?key=%C3%A9&val=+%2B HTTP/1.1\r\nHost: localhost\r\nOrigin: http://localhost\r\nX-GTStore-Page: 1\r\n\r\n",
    b"GET /v1/keys?prefix=a&limit=10&cursor=00016b HTTP/1.1\r\nHost: localhost\r\nSec-Fetch-Site: none\r\n\r\n",
    b"DELETE /v1/kv/k HTTP/1.1\r\nHost: localhost\r\nX-GTStore-Context: 00ff\r\nIf-Match: \"1\"\r\n\r\n",
    b"GET /v1/cluster/load?since=1 HTTP/1.0\r\nHost: localhost\r\nConnection: close\r\n\r\n",
];
/// Fragments that mutations use in addition to random bytes.
const PIECES: &[&[u8]] = &[
    b"\r\n",
    b"\n",
    b"\r\n\r\n",
    b" ",
    b":",
    b"%",
    b"%00",
    b"%2",
    b"?",
    b"&",
    b"=",
    b"Content-Length: 1\r\n",
    b"0",
    b"Transfer-Encoding: chunked\r\n",
    b"ffffffff",
    b"\0",
    b"\xff",
    b"Host: b\r\n",
    b"/v1/kv/",
    b"HTTP/1.1",
    b"\t",
];

/// Random numbers that are the same for the same seed (xorshift64*).
struct Random(u64);

impl Random {
    fn below(&mut self, end: usize) -> usize {
        self.0 ^= self.0 >> 12;
        self.0 ^= self.0 << 25;
        self.0 ^= self.0 >> 27;
        (self.0.wrapping_mul(0x2545_f491_4f6c_dd1d) >> 33) as usize % end.max(1)
    }
}

fn gateway() -> Gateway {
    let hosts = Hosts::new(["a".to_owned()]);
    let (program, id) = ("gtstore-storage", ClientId(1));
    Gateway::new(Options {
        program,
        holds_keys: true,
        seeds: Vec::new(),
        hosts,
        origins: Default::default(),
        compat: Compat::default(),
        id,
    })
}

fn input(random: &mut Random) -> Vec<u8> {
    let mut bytes = WHOLE[random.below(WHOLE.len())].to_vec();
    for _ in 0..random.below(6) {
        let at = random.below(bytes.len() + 1);
        match random.below(5) {
            0 if at < bytes.len() => bytes[at] = random.below(256) as u8,
            1 => bytes.truncate(at),
            2 => bytes.splice(at..at, PIECES[random.below(PIECES.len())].iter().copied()).for_each(drop),
            3 => {
                let end = (at + random.below(20)).min(bytes.len());
                bytes.drain(at..end);
            }
            _ => bytes.extend_from_slice(WHOLE[random.below(WHOLE.len())]),
        }
    }
    bytes
}

/// Feeds `bytes`, split at `cut`, through the gateway, with a node that refuses everything. Returns the number of
/// requests parsed.
fn feed(gateway: &mut Gateway, now: Now, bytes: &[u8], cut: usize) -> usize {
    let (mut decoder, mut requests) = (Decoder::default(), 0);
    for piece in [&bytes[..cut], &bytes[cut..]] {
        decoder.extend(piece);
        loop {
            let request = match decoder.next_part() {
                Ok(Some(Part::Request(request))) => Ok(request),
                Ok(Some(Part::Expects)) => continue,
                Ok(None) => break,
                Err(fault) => Err(fault),
            };
            let is_over = request.is_err();
            requests += usize::from(!is_over);
            let mut outputs = Vec::new();
            gateway.handle(
                now,
                Input::Asked { conn: ConnId(1), caller: None, request, waited_us: 0 },
                &mut outputs,
            );
            while let Some(output) = outputs.pop() {
                if let Output::Ask { request, message: _ } = output {
                    let message = ClientReply::Error("no".to_owned());
                    gateway.handle(now, Input::Told { request, message }, &mut outputs);
                }
            }
            if is_over {
                return requests;
            }
        }
    }
    requests
}

fn fuzz(inputs: usize, seed: u64) {
    let mut random = Random(seed.max(1));
    let now = Now { mono: Instant(1), wall: WallMs(1_700_000_000_000) };
    let (mut whole, mut gateway) = (0, gateway());
    for at in 0..inputs {
        if at % 100_000 == 0 {
            gateway = self::gateway();
        }
        let bytes = input(&mut random);
        let cut = random.below(bytes.len() + 1);
        let fed = catch_unwind(AssertUnwindSafe(|| feed(&mut gateway, now, &bytes, cut)));
        let Ok(requests) = fed else {
            eprintln!("input {at} of seed {seed}, cut at {cut}: {:?}", String::from_utf8_lossy(&bytes));
            std::process::exit(1);
        };
        whole += requests;
    }
    println!("{inputs} inputs of seed {seed}, {whole} whole requests among them: no panic");
}

fn measure() {
    const ROUNDS: u32 = 200_000;
    for bytes in &WHOLE[..2] {
        let mut decoder = Decoder::default();
        let began = time::Instant::now();
        for _ in 0..ROUNDS {
            decoder.extend(bytes);
            assert!(matches!(decoder.next_part(), Ok(Some(Part::Request(_)))));
        }
        let each = began.elapsed() / ROUNDS;
        let line = String::from_utf8_lossy(bytes).lines().next().unwrap_or_default().to_owned();
        println!("{each:>8.0?}  {line}");
    }
}

/// A process's CPU time, in microseconds.
fn cpu_us(pid: &str) -> u64 {
    let stat = std::fs::read_to_string(format!("/proc/{pid}/stat")).unwrap();
    let fields = stat.rsplit_once(')').unwrap().1.split_whitespace();
    fields.skip(11).take(2).map(|ticks| ticks.parse::<u64>().unwrap() * 10_000).sum()
}

fn compare(node: &str, http: &str, pid: &str, reads: u64) {
    let mut store = Store::connect(node).unwrap();
    store.put("bench", "x".repeat(100)).unwrap();
    let mut stream = BufReader::new(TcpStream::connect(http).unwrap());
    stream.get_ref().set_nodelay(true).unwrap();
    let mut read_http = || {
        stream.get_mut().write_all(b"GET /v1/kv/bench HTTP/1.1\r\nHost: localhost\r\n\r\n").unwrap();
        let (mut line, mut length) = (String::new(), 0);
        while line != "\r\n" {
            line.clear();
            stream.read_line(&mut line).unwrap();
            length =
                line.strip_prefix("Content-Length: ").map_or(length, |text| text.trim().parse().unwrap());
        }
        let mut body = vec![0; length];
        stream.read_exact(&mut body).unwrap();
        assert_eq!(body.len(), 100);
    };
    let mut totals = [0, 0];
    for round in 1..=5 {
        let before = cpu_us(pid);
        (0..reads).for_each(|_| drop(store.get("bench").unwrap()));
        let between = cpu_us(pid);
        (0..reads).for_each(|_| read_http());
        totals = [totals[0] + between - before, totals[1] + cpu_us(pid) - between];
        let each = totals.map(|total| total as f64 / (round * reads) as f64);
        println!("own protocol {:.1} us a read, HTTP {:.1}", each[0], each[1]);
    }
    println!("HTTP costs {:.2} times as much", totals[1] as f64 / totals[0] as f64);
}

fn main() {
    let args: Vec<String> = std::env::args().collect();
    let after = |name: &str| args.get(args.iter().position(|arg| arg == name)? + 1);
    let number = |name: &str| after(name)?.parse::<u64>().ok();
    match (number("--inputs"), after("--node"), after("--http"), after("--pid")) {
        (Some(inputs), ..) => fuzz(inputs as usize, number("--seed").unwrap_or(1)),
        (None, Some(node), Some(http), Some(pid)) => {
            compare(node, http, pid, number("--reads").unwrap_or(20_000));
        }
        (None, ..) => measure(),
    }
}

//! Minimal client protocols for the compared servers.

use super::driver::{Protocol, key};
use super::floor::{self, read_message, write_message};
use std::io::Write;

const MISSING: &str = "a get did not find its key";

/// The floor's protocol.
pub struct Bare;

impl Protocol for Bare {
    fn ask(&mut self, key: &[u8], value: Option<&[u8]>, out: &mut Vec<u8>) {
        match value {
            Some(value) => write_message(out, floor::PUT, 0, &[key, value].concat()),
            None => write_message(out, floor::GET, 0, key),
        }
    }

    fn hear(&mut self, input: &[u8], _out: &mut Vec<u8>) -> Result<(usize, usize), String> {
        let (mut done, mut answered) = (0, 0);
        while let Some((_, _, _, bytes)) = read_message(&input[done..]) {
            done += bytes;
            answered += 1;
        }
        Ok((done, answered))
    }
}

/// Redis: RESP. With `wait` each SET is followed by `WAIT 1 0`: until one replica has it.
pub struct Redis {
    pub wait: bool,
}

impl Protocol for Redis {
    fn ask(&mut self, key: &[u8], value: Option<&[u8]>, out: &mut Vec<u8>) {
        match value {
            Some(value) => {
                array(out, &[b"SET", key, value]);
                if self.wait {
                    array(out, &[b"WAIT", b"1", b"0"]);
                }
            }
            None => array(out, &[b"GET", key]),
        }
    }

    fn hear(&mut self, input: &[u8], _out: &mut Vec<u8>) -> Result<(usize, usize), String> {
        let (mut done, mut answered) = (0, 0);
        while let Some(line) = line(&input[done..]) {
            let length = match line.first() {
                Some(b'-') => return Err(String::from_utf8_lossy(line).into_owned()),
                Some(b'$') => match std::str::from_utf8(&line[1..]).map(str::parse::<i64>) {
                    Ok(Ok(length)) if length >= 0 => length as usize + 2,
                    Ok(Ok(_)) => return Err(MISSING.to_owned()),
                    Ok(Err(_)) | Err(_) => return Err("a length that is no number".to_owned()),
                },
                Some(_) | None => 0,
            };
            let bytes = line.len() + 2 + length;
            if input.len() < done + bytes {
                break;
            }
            done += bytes;
            // With WAIT, count only its integer reply and not the reply to SET.
            answered += usize::from(!self.wait || line.first() == Some(&b':'));
        }
        Ok((done, answered))
    }
}

/// Redis: each request is an INCR, sent together with `WAIT 1 0`.
pub struct RedisCounter;

impl Protocol for RedisCounter {
    fn ask(&mut self, key: &[u8], _value: Option<&[u8]>, out: &mut Vec<u8>) {
        array(out, &[b"INCR", key]);
        array(out, &[b"WAIT", b"1", b"0"]);
    }

    fn hear(&mut self, input: &[u8], _out: &mut Vec<u8>) -> Result<(usize, usize), String> {
        let (mut done, mut answered) = (0, 0);
        while let Some(sum) = line(&input[done..]) {
            let Some(replicas) = line(&input[done + sum.len() + 2..]) else { break };
            if let Some(error) = [sum, replicas].into_iter().find(|line| !line.starts_with(b":")) {
                return Err(String::from_utf8_lossy(error).into_owned());
            }
            done += sum.len() + replicas.len() + 4;
            answered += 1;
        }
        Ok((done, answered))
    }
}

fn array(out: &mut Vec<u8>, words: &[&[u8]]) {
    let _ = write!(out, "*{}\r\n", words.len());
    for word in words {
        let _ = write!(out, "${}\r\n", word.len());
        out.extend_from_slice(word);
        out.extend_from_slice(b"\r\n");
    }
}

/// Up to the next CR LF, without it.
fn line(input: &[u8]) -> Option<&[u8]> {
    let end = input.windows(2).position(|pair| pair == b"\r\n")?;
    Some(&input[..end])
}

/// Memcached's text protocol.
#[derive(Default)]
pub struct Memcached {
    /// Whether the previous line belonged to a value.
    is_found: bool,
}

impl Protocol for Memcached {
    fn ask(&mut self, key: &[u8], value: Option<&[u8]>, out: &mut Vec<u8>) {
        match value {
            Some(value) => {
                out.extend_from_slice(b"set ");
                out.extend_from_slice(key);
                let _ = write!(out, " 0 0 {}\r\n", value.len());
                out.extend_from_slice(value);
            }
            None => {
                out.extend_from_slice(b"get ");
                out.extend_from_slice(key);
            }
        }
        out.extend_from_slice(b"\r\n");
    }

    fn hear(&mut self, input: &[u8], _out: &mut Vec<u8>) -> Result<(usize, usize), String> {
        let (mut done, mut answered) = (0, 0);
        while let Some(line) = line(&input[done..]) {
            // These values contain no line breaks, so each line is a header, a value or the end of a reply.
            match line {
                b"END" if !self.is_found => return Err(MISSING.to_owned()),
                b"END" | b"STORED" => (answered, self.is_found) = (answered + 1, false),
                [b'V' | b'v', ..] => self.is_found = true,
                line => return Err(String::from_utf8_lossy(line).into_owned()),
            }
            done += line.len() + 2;
        }
        Ok((done, answered))
    }
}

/// etcd: a minimal gRPC client over HTTP/2. A reply is complete when its stream ends. A stream without a message is an
/// error.
#[derive(Default)]
pub struct Etcd {
    stream: u32,
    /// The previous request's path.
    path: &'static [u8],
    /// The length of the value that each reply must hold.
    value_bytes: usize,
    /// Streams whose message has begun.
    told: Vec<u32>,
    /// Bytes received since the last WINDOW_UPDATE.
    taken: u32,
}

const DATA: u8 = 0;
const HEADERS: u8 = 1;
const SETTINGS: u8 = 4;
const PING: u8 = 6;
const GOAWAY: u8 = 7;
const WINDOW_UPDATE: u8 = 8;
const ACK: u8 = 1;
const END_STREAM: u8 = 1;
const END_HEADERS: u8 = 4;
const FRAME_HEAD_BYTES: usize = 9;
/// Bytes between WINDOW_UPDATEs. The initial flow control window is 64 KiB.
const WINDOW_STEP: u32 = 16 << 10;

impl Etcd {
    /// Appends a request on a new stream.
    fn call(&mut self, path: &'static [u8], message: &[u8], out: &mut Vec<u8>) {
        // Clients' streams have odd numbers.
        self.stream = if self.stream == 0 { 1 } else { self.stream + 2 };
        // HPACK: ":method POST" and ":scheme http" are in the static table. As in a gRPC library, the other four
        // headers are spelled out once, and then taken from the dynamic table.
        let mut head = vec![0x83, 0x86];
        if std::mem::replace(&mut self.path, path) == path {
            head.extend_from_slice(&[0xc1, 0xc0, 0xbf, 0xbe]);
        } else {
            head.extend_from_slice(&[0x44, path.len() as u8]);
            head.extend_from_slice(path);
            head.extend_from_slice(b"\x41\x04etcd\x5f\x10application/grpc\x40\x02te\x08trailers");
        }
        frame(out, HEADERS, END_HEADERS, self.stream, &head);
        let body = [&[0][..], &(message.len() as u32).to_be_bytes(), message].concat();
        frame(out, DATA, END_STREAM, self.stream, &body);
    }
}

impl Protocol for Etcd {
    fn open(&mut self, out: &mut Vec<u8>) {
        out.extend_from_slice(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n");
        frame(out, SETTINGS, 0, 0, &[]);
    }

    fn ask(&mut self, key: &[u8], value: Option<&[u8]>, out: &mut Vec<u8>) {
        self.value_bytes = if value.is_some() { 0 } else { floor::VALUE_BYTES };
        // Both requests have the key as field 1; a put has the value as field 2.
        let mut message = Vec::new();
        field(&mut message, 1, key);
        value.inspect(|value| field(&mut message, 2, value));
        self.call(
            if value.is_some() { b"/etcdserverpb.KV/Put" } else { b"/etcdserverpb.KV/Range" },
            &message,
            out,
        );
    }

    fn ask_transaction(&mut self, keys: &[u32], value: &[u8], out: &mut Vec<u8>) {
        self.value_bytes = 0;
        let (mut put, mut op, mut message) = (Vec::new(), Vec::new(), Vec::new());
        for &number in keys {
            put.clear();
            field(&mut put, 1, &key(number));
            field(&mut put, 2, value);
            // A put is field 2 of an operation. The `success` operations are field 2 of the request.
            op.clear();
            field(&mut op, 2, &put);
            field(&mut message, 2, &op);
        }
        self.call(b"/etcdserverpb.KV/Txn", &message, out);
    }

    fn hear(&mut self, input: &[u8], out: &mut Vec<u8>) -> Result<(usize, usize), String> {
        let (mut done, mut answered) = (0, 0);
        while let Some(head) = input[done..].first_chunk::<FRAME_HEAD_BYTES>() {
            let [a, b, c, kind, flags, stream @ ..] = *head;
            let length = u32::from_be_bytes([0, a, b, c]);
            let bytes = FRAME_HEAD_BYTES + length as usize;
            let Some(body) = input[done..].get(FRAME_HEAD_BYTES..bytes) else { break };
            let stream = u32::from_be_bytes(stream);
            match kind {
                DATA if body.len() < self.value_bytes => return Err(MISSING.to_owned()),
                DATA => {
                    self.told.push(stream);
                    self.taken += length;
                }
                HEADERS if flags & END_STREAM != 0 => {
                    let at = self.told.iter().position(|told| *told == stream);
                    self.told.swap_remove(at.ok_or("etcd refused a request")?);
                    answered += 1;
                }
                SETTINGS if flags & ACK == 0 => frame(out, SETTINGS, ACK, 0, &[]),
                PING if flags & ACK == 0 => frame(out, PING, ACK, 0, body),
                GOAWAY => return Err("etcd ended the connection".to_owned()),
                _ => {}
            }
            done += bytes;
        }
        if self.taken >= WINDOW_STEP {
            frame(out, WINDOW_UPDATE, 0, 0, &self.taken.to_be_bytes());
            self.taken = 0;
        }
        Ok((done, answered))
    }
}

/// Appends a protobuf field of bytes. All of ours are shorter than 128, so the length takes one byte.
fn field(out: &mut Vec<u8>, number: u8, bytes: &[u8]) {
    assert!(bytes.len() < 128);
    out.extend_from_slice(&[number << 3 | 2, bytes.len() as u8]);
    out.extend_from_slice(bytes);
}

fn frame(out: &mut Vec<u8>, kind: u8, flags: u8, stream: u32, body: &[u8]) {
    out.extend_from_slice(&(body.len() as u32).to_be_bytes()[1..]);
    out.extend_from_slice(&[kind, flags]);
    out.extend_from_slice(&stream.to_be_bytes());
    out.extend_from_slice(body);
}

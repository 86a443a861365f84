//! GTStore's client protocol 1, as cheaply as the other stores' protocols are spoken.
//!
//! It sends a Hello, then requests in packs, in the layouts of `gtstore_protocol::wire`. Unlike the client library it
//! does not route, retry, or verify the checksums of replies.

use super::driver::{Protocol, key, key_number};
use bytes::{Buf, BufMut, Bytes};
use gtstore_protocol::wire::Message;
use gtstore_protocol::wire::client::{
    ClientReply, KeyResult, Op, Transaction, TransactionCall, TransactionReply,
};
use slab::Slab;
use std::cell::RefCell;
use std::hash::{BuildHasher, RandomState};
use std::rc::Rc;
use std::time::{Instant, UNIX_EPOCH};

/// The keyspace of all requests.
pub const KEYSPACE: &str = "bench";
/// Marks a put as a command or a transaction.
const COMMAND_QUORUM: u8 = 255;

// Kinds of frame.
const HELLO: u8 = 0x01;
const WELCOME: u8 = 0x02;
const PACK: u8 = 0x04;
const REQUEST: u8 = 0x11;
const REPLY: u8 = 0x21;
// Tags of requests and of results.
const GET: u8 = 1;
const PUT: u8 = 2;
const STORED: u8 = 1;
const FOUND: u8 = 2;
const REFUSED: u8 = 4;

const HEADER_BYTES: usize = 24;
/// One message's entry in the trailer of a pack.
const ENTRY_BYTES: usize = 11;
/// A frame is closed once it exceeds this size. A large request thus travels alone, as with the client library.
const PACK_BYTES_MAX: usize = 8 << 10;
/// The offset of the result in a reply without a trace.
const RESULT_AT: usize = 12;
const TIMEOUT_MS: u32 = 2000;

/// How writes differ from a plain put.
#[derive(Clone, Default)]
pub struct Writes {
    /// The values' lifetime; 0 for none.
    pub ttl_ms: u64,
    /// Send a tombstone instead of the value.
    pub is_delete: bool,
    /// The value is an encoded command for a strong key.
    pub is_command: bool,
    /// If contexts are sent: the encoded context of each key's last reply, by key number. Connections share it.
    pub contexts: Option<Rc<RefCell<Vec<Vec<u8>>>>>,
}

/// One connection, which is a client with its own id and clock.
pub struct Native {
    writes: Writes,
    client: u128,
    opened: Instant,
    seq: u64,
    /// Each request in flight has a slot, which is added to the client id. A strong key remembers only the latest
    /// write of each client. It holds whether the request is a transaction.
    slots: Slab<bool>,
    stamp: u64,
    /// The open frame: when it was begun, its messages, and their entries in a pack's trailer.
    sent_us: u64,
    bodies: Vec<u8>,
    entries: Vec<u8>,
    refusals: Vec<String>,
}

impl Native {
    pub fn new(writes: Writes) -> Self {
        Self {
            writes,
            client: RandomState::new().hash_one(0).into(),
            opened: Instant::now(),
            seq: 0,
            slots: Slab::new(),
            stamp: 0,
            sent_us: 0,
            bodies: Vec::new(),
            entries: Vec::new(),
            refusals: Vec::new(),
        }
    }

    fn request(&mut self, key: &[u8], value: Option<&[u8]>, is_transaction: bool, out: &mut Vec<u8>) {
        let (start, number, slot) = (self.bodies.len(), key_number(key), self.slots.insert(is_transaction));
        if start == 0 {
            self.sent_us = self.opened.elapsed().as_micros() as u64;
            let wall_ms = UNIX_EPOCH.elapsed().unwrap_or_default().as_millis() as u64;
            self.stamp = self.stamp.max(wall_ms << 16);
        }
        self.seq += 1;
        self.bodies.put_u32_le(TIMEOUT_MS);
        self.bodies.put_u64_le(self.sent_us);
        self.bodies.put_u8(if value.is_some() { PUT } else { GET });
        sized(&mut self.bodies, KEYSPACE.as_bytes());
        sized(&mut self.bodies, key);
        self.bodies.put_u8(if self.writes.is_command || is_transaction { COMMAND_QUORUM } else { 0 });
        self.bodies.put_u8(0); // No flags.
        if let Some(value) = value {
            self.write(slot, number, value);
        }
        // Replies may come out of order, so the request id carries the slot and the key's number.
        self.entries.put_u64_le(self.seq << 48 | (slot as u64) << 32 | u64::from(number));
        self.entries.put_u16_le((self.bodies.len() - start) as u16);
        self.entries.put_u8(REQUEST);
        if self.bodies.len() > PACK_BYTES_MAX {
            self.end_batch(out);
        }
    }

    /// Appends the fields that a put has beyond those of a get.
    fn write(&mut self, slot: usize, key: u32, value: &[u8]) {
        self.stamp += 1;
        let body = &mut self.bodies;
        body.put_u128_le(self.client + slot as u128);
        body.put_u64_le(self.seq);
        body.put_u8(0); // The first attempt.
        body.put_u64_le(self.stamp);
        body.put_u64_le(self.writes.ttl_ms);
        let contexts = self.writes.contexts.as_ref().map(|contexts| contexts.borrow());
        let context = contexts.as_ref().map_or(&[][..], |contexts| &contexts[key as usize]);
        body.put_u8((!context.is_empty()).into());
        body.put_slice(context);
        body.put_u8((!self.writes.is_delete).into());
        if !self.writes.is_delete {
            sized(body, value);
        }
    }

    fn reply(&mut self, kind: u8, request: u64, body: &[u8]) -> Result<(), String> {
        let is_transaction = self.slots.try_remove(usize::from((request >> 32) as u16)) == Some(true);
        match (kind, body.get(RESULT_AT..)) {
            (REPLY, Some([FOUND, ..])) if is_transaction => return check_applied(body),
            (REPLY, Some([STORED, context @ ..])) if !is_transaction => {
                if let Some(contexts) = &self.writes.contexts {
                    context.clone_into(&mut contexts.borrow_mut()[request as u32 as usize]);
                }
            }
            (REPLY, Some([FOUND, ..])) => {}
            (_, result) => match (ClientReply::decode(kind, Bytes::copy_from_slice(body)), result) {
                (Ok(ClientReply::Data(reply)), Some([REFUSED, ..])) => {
                    self.refusals.push(format!("{:?}", reply.result));
                }
                (reply, _) => return Err(format!("an unexpected reply: {reply:?}")),
            },
        }
        Ok(())
    }

    /// Handles the replies in a pack and returns their number.
    fn unpack(&mut self, pack: &[u8]) -> Result<usize, String> {
        let (rest, mut count) = pack.split_at(pack.len() - 2);
        let count = usize::from(count.get_u16_le());
        let (mut bodies, entries) = rest.split_at(rest.len() - count * ENTRY_BYTES);
        for mut entry in entries.chunks(ENTRY_BYTES) {
            let (request, length) = (entry.get_u64_le(), usize::from(entry.get_u16_le()));
            self.reply(entry.get_u8(), request, &bodies[..length])?;
            bodies.advance(length);
        }
        Ok(count)
    }
}

impl Protocol for Native {
    fn open(&mut self, out: &mut Vec<u8>) {
        let mut hello = b"GTS1".to_vec();
        hello.put_slice(&[1, 0, 1, 0]); // The oldest and newest version.
        hello.put_u128_le(0); // Any cluster.
        hello.put_u8(1); // The role: a client.
        hello.put_u128_le(self.client);
        hello.put_u32_le(0); // No incarnation.
        hello.put_u64_le(gtstore_protocol::wire::hello::PACKS);
        hello.put_bytes(0, 17); // No authentication.
        hello.put_u64_le(self.opened.elapsed().as_micros() as u64);
        frame(out, HELLO, 0, &hello);
    }

    fn ask(&mut self, key: &[u8], value: Option<&[u8]>, out: &mut Vec<u8>) {
        self.request(key, value, false, out);
    }

    fn ask_transaction(&mut self, keys: &[u32], value: &[u8], out: &mut Vec<u8>) {
        let value = Bytes::copy_from_slice(value);
        let puts = keys.iter().map(|&number| Op::put(key(number), value.clone()).in_keyspace(KEYSPACE));
        let call = TransactionCall::Run(puts.fold(Transaction::new(), Transaction::then));
        self.request(&key(keys[0]), Some(&call.encoded()), true, out);
    }

    fn end_batch(&mut self, out: &mut Vec<u8>) {
        match self.entries.len() / ENTRY_BYTES {
            0 => {}
            1 => frame(out, REQUEST, self.entries.as_slice().get_u64_le(), &self.bodies),
            count => {
                self.bodies.put_slice(&self.entries);
                self.bodies.put_u16_le(count as u16);
                frame(out, PACK, 0, &self.bodies);
            }
        }
        self.bodies.clear();
        self.entries.clear();
    }

    fn hear(&mut self, input: &[u8], _out: &mut Vec<u8>) -> Result<(usize, usize), String> {
        let (mut done, mut answered) = (0, 0);
        while let Some((mut header, rest)) = input[done..].split_at_checked(HEADER_BYTES) {
            let Some(body) = rest.get(..header.get_u32_le() as usize) else { break };
            match header.get_u32_le() as u8 {
                WELCOME => {}
                PACK => answered += self.unpack(body)?,
                kind => {
                    self.reply(kind, header.get_u64_le(), body)?;
                    answered += 1;
                }
            }
            done += HEADER_BYTES + body.len();
        }
        Ok((done, answered))
    }

    fn take_refusals(&mut self) -> Vec<String> {
        std::mem::take(&mut self.refusals)
    }
}

/// Fails unless a reply says that its transaction was applied.
fn check_applied(body: &[u8]) -> Result<(), String> {
    let reply = ClientReply::decode(REPLY, Bytes::copy_from_slice(body));
    if let Ok(ClientReply::Data(reply)) = &reply
        && let KeyResult::Transaction(TransactionReply::Applied(_)) = KeyResult::of(&reply.result)
    {
        return Ok(());
    }
    Err(format!("a transaction was not applied: {reply:?}"))
}

/// Appends `bytes` after their length.
fn sized(out: &mut Vec<u8>, bytes: &[u8]) {
    out.put_u32_le(bytes.len() as u32);
    out.put_slice(bytes);
}

fn frame(out: &mut Vec<u8>, kind: u8, request: u64, body: &[u8]) {
    let start = out.len();
    out.put_u32_le(body.len() as u32);
    out.put_u32_le(kind.into());
    out.put_u64_le(request);
    out.put_u32_le(crc32c::crc32c(&out[start..]));
    out.put_u32_le(crc32c::crc32c(body));
    out.put_slice(body);
}

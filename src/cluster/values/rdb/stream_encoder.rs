//! Writes a stream as Redis 7.0 does. That encoding lacks only the time at which a consumer was last active.
//!
//! ```text
//! node    | live entries | deleted = 0 | count of fields | field ... | 0 | entry ... |           one listpack
//! entry   | flags | ms | sequence | count, field and value ..., or only value ... | listpack items before |
//! ```
//! An entry's id is relative to the first of its node, whose fields are those at the node's start.

use super::StreamId;
use super::encoder::{write_length, write_string};
use super::stream::SAME_FIELDS;
use crate::limits::STREAM_TRIM_STEP;
use bytes::Bytes;
use std::collections::BTreeMap;

#[derive(Debug, Default)]
pub(super) struct StreamEncoder {
    /// The nodes that are complete, and their number.
    nodes: Vec<u8>,
    node_count: u64,
    open: Option<Node>,
    length: u64,
    first: StreamId,
    last: StreamId,
    added: u64,
    deleted: StreamId,
    groups: Vec<Group>,
}

#[derive(Debug)]
struct Node {
    first: StreamId,
    fields: Vec<Bytes>,
    count: usize,
    entries: Listpack,
}

#[derive(Debug)]
struct Group {
    /// The group's name and progress, encoded.
    head: Vec<u8>,
    /// The group's pending entries, encoded, and their number.
    pending: Vec<u8>,
    pending_count: u64,
    consumers: BTreeMap<Bytes, Consumer>,
}

#[derive(Debug)]
struct Consumer {
    seen_ms: u64,
    owned: Vec<StreamId>,
}

/// The items of a listpack, without its header and its end.
#[derive(Debug, Default)]
struct Listpack {
    bytes: Vec<u8>,
    count: usize,
}

impl StreamEncoder {
    pub(super) fn add_entry(&mut self, id: StreamId, words: &[Bytes]) {
        let (count_max, bytes_max) = STREAM_TRIM_STEP;
        if self.open.as_ref().is_some_and(|it| it.count >= count_max || it.entries.bytes.len() >= bytes_max) {
            self.close_node();
        }
        if self.length == 0 {
            self.first = id;
        }
        self.length += 1;
        let fields = || words.iter().step_by(2);
        let new = || Node {
            first: id,
            fields: fields().cloned().collect(),
            count: 0,
            entries: Listpack::default(),
        };
        let node = self.open.get_or_insert_with(new);
        let (is_same, entries) = (fields().eq(&node.fields), &mut node.entries);
        let before = entries.count;
        entries.number(if is_same { SAME_FIELDS } else { 0 });
        entries.number(id.ms.wrapping_sub(node.first.ms).cast_signed());
        entries.number(id.sequence.wrapping_sub(node.first.sequence).cast_signed());
        if is_same {
            words.iter().skip(1).step_by(2).for_each(|value| entries.string(value));
        } else {
            entries.number(words.len() as i64 / 2);
            words.iter().for_each(|word| entries.string(word));
        }
        entries.number((entries.count - before) as i64);
        node.count += 1;
    }

    pub(super) fn set_ids(&mut self, last: StreamId, added: u64, deleted: StreamId) {
        (self.last, self.added, self.deleted) = (last, added, deleted);
    }

    pub(super) fn add_group(&mut self, name: &[u8], last: StreamId, read: Option<u64>) {
        let mut head = Vec::new();
        write_string(&mut head, name);
        for number in [last.ms, last.sequence, read.unwrap_or(u64::MAX)] {
            write_length(&mut head, number);
        }
        self.groups.push(Group { head, pending: Vec::new(), pending_count: 0, consumers: BTreeMap::new() });
    }

    /// Adds a consumer to the latest group.
    pub(super) fn add_consumer(&mut self, name: &Bytes, seen_ms: u64) {
        if let Some(group) = self.groups.last_mut() {
            group.consumer(name, seen_ms);
        }
    }

    /// Adds a pending entry to the latest group, and its consumer if that is new.
    pub(super) fn add_pending(&mut self, consumer: &Bytes, id: StreamId, delivered_ms: u64, deliveries: u64) {
        let Some(group) = self.groups.last_mut() else { return };
        group.consumer(consumer, delivered_ms).owned.push(id);
        group.pending.extend(id.raw());
        group.pending.extend(delivered_ms.to_le_bytes());
        write_length(&mut group.pending, deliveries);
        group.pending_count += 1;
    }

    pub(super) fn finish(mut self) -> Vec<u8> {
        self.close_node();
        let mut out = Vec::new();
        write_length(&mut out, self.node_count);
        out.append(&mut self.nodes);
        write_length(&mut out, self.length);
        for id in [self.last, self.first, self.deleted] {
            write_length(&mut out, id.ms);
            write_length(&mut out, id.sequence);
        }
        write_length(&mut out, self.added);
        write_length(&mut out, self.groups.len() as u64);
        self.groups.iter().for_each(|group| group.write(&mut out));
        out
    }

    fn close_node(&mut self) {
        let Some(Node { first, fields, count, entries }) = self.open.take() else { return };
        let mut head = Listpack::default();
        [count, 0, fields.len()].into_iter().for_each(|number| head.number(number as i64));
        fields.iter().for_each(|field| head.string(field));
        head.number(0);
        let bytes = (7 + head.bytes.len() + entries.bytes.len()) as u32;
        let items = u16::try_from(head.count + entries.count).unwrap_or(u16::MAX);
        let listpack = [&bytes.to_le_bytes()[..], &items.to_le_bytes(), &head.bytes, &entries.bytes, &[0xff]];
        write_string(&mut self.nodes, &first.raw());
        write_string(&mut self.nodes, &listpack.concat());
        self.node_count += 1;
    }
}

impl Group {
    fn consumer(&mut self, name: &Bytes, seen_ms: u64) -> &mut Consumer {
        self.consumers.entry(name.clone()).or_insert(Consumer { seen_ms, owned: Vec::new() })
    }

    fn write(&self, out: &mut Vec<u8>) {
        out.extend(&self.head);
        write_length(out, self.pending_count);
        out.extend(&self.pending);
        write_length(out, self.consumers.len() as u64);
        for (name, Consumer { seen_ms, owned }) in &self.consumers {
            write_string(out, name);
            out.extend(seen_ms.to_le_bytes());
            write_length(out, owned.len() as u64);
            out.extend(owned.iter().flat_map(|id| id.raw()));
        }
    }
}

impl Listpack {
    fn number(&mut self, number: i64) {
        match i16::try_from(number) {
            Ok(small @ 0..0x80) => self.item(&[small as u8], &[]),
            Ok(short) => self.item(&[0xf1], &short.to_le_bytes()),
            Err(_) => self.item(&[0xf4], &number.to_le_bytes()),
        }
    }

    fn string(&mut self, bytes: &[u8]) {
        match bytes.len() {
            length @ ..0x40 => self.item(&[0x80 | length as u8], bytes),
            length @ 0x40..0x1000 => self.item(&(0xe000 | length as u16).to_be_bytes(), bytes),
            length => self.item(&[&[0xf0][..], &(length as u32).to_le_bytes()].concat(), bytes),
        }
    }

    /// Appends an item and its length, which has seven bits in each byte and is read backwards.
    fn item(&mut self, head: &[u8], data: &[u8]) {
        self.bytes.extend(head);
        self.bytes.extend(data);
        let length = head.len() + data.len();
        // The number of bytes that encode `length`. If `length` is the highest that fits into those bytes, such as
        // 16,383, Redis 7.0 and 8.12 expect one byte more. Redis 8.8.0 and Valkey 9 do not, so none suits all.
        let width = length.ilog2() as usize / 7 + 1;
        let digit = |at: usize| (length >> (7 * at)) as u8 & 0x7f | if at + 1 == width { 0 } else { 0x80 };
        self.bytes.extend((0..width).rev().map(digit));
        self.count += 1;
    }
}

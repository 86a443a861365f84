//! Writes replies in RESP2 or RESP3.

use gtstore_protocol::wire::codec::Writer;
use gtstore_values::reply::{Reply, double_text};

/// The version of the protocol that a connection has chosen with HELLO.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum Protocol {
    #[default]
    Two = 2,
    Three = 3,
}

/// Appends a reply. Large values are shared, not copied.
pub fn encode(reply: &Reply, protocol: Protocol, out: &mut Writer) {
    use Protocol::{Three, Two};
    match (reply, protocol) {
        (Reply::Status("OK"), _) => out.raw(b"+OK\r\n"),
        (Reply::Status(text), _) => line(b'+', text.as_bytes(), out),
        (Reply::Line(text), _) => line(b'+', text.as_bytes(), out),
        (Reply::Boolean(is_so), Two) => out.raw(if *is_so { b":1\r\n" } else { b":0\r\n" }),
        (Reply::Boolean(is_so), Three) => out.raw(if *is_so { b"#t\r\n" } else { b"#f\r\n" }),
        (Reply::Publishing(items), _) => encode(items.last().unwrap_or(&Reply::Nil), protocol, out),
        (Reply::Error(error), _) => line(b'-', error.text.as_bytes(), out),
        (Reply::Integer(number), _) => {
            out.raw(if *number < 0 { b":-" } else { b":" });
            digits(number.unsigned_abs(), out);
        }
        (Reply::Bulk(bytes), _) => {
            header(b'$', bytes.len(), out);
            out.shared(bytes);
            out.raw(b"\r\n");
        }
        (Reply::Text(text), Two) => blob(b'$', "", text, out),
        (Reply::Text(text), Three) => blob(b'=', "txt:", text, out),
        (Reply::Double(number), Two) => blob(b'$', "", &double_text(*number), out),
        (Reply::Double(number), Three) => line(b',', double_text(*number).as_bytes(), out),
        (Reply::Nil, Two) => out.raw(b"$-1\r\n"),
        (Reply::NilArray, Two) => out.raw(b"*-1\r\n"),
        (Reply::Nil | Reply::NilArray, Three) => out.raw(b"_\r\n"),
        (Reply::Array(items), _) | (Reply::Set(items), Two) => sequence(b'*', items, protocol, out),
        (Reply::Set(items), Three) => sequence(b'~', items, protocol, out),
        (Reply::Map(pairs) | Reply::Pairs(pairs), Two) => {
            header(b'*', 2 * pairs.len(), out);
            each_pair(b"", pairs, protocol, out);
        }
        (Reply::Map(pairs) | Reply::Keyed(pairs), Three) => {
            header(b'%', pairs.len(), out);
            each_pair(b"", pairs, protocol, out);
        }
        (Reply::Pairs(pairs), Three) | (Reply::Keyed(pairs), Two) => {
            header(b'*', pairs.len(), out);
            each_pair(b"*2\r\n", pairs, protocol, out);
        }
    }
}

/// Appends a push message, such as one of pub/sub: an array in RESP2, `>3 ...` in RESP3.
pub fn encode_push(items: &[Reply], protocol: Protocol, out: &mut Writer) {
    sequence(if protocol == Protocol::Three { b'>' } else { b'*' }, items, protocol, out);
}

fn sequence(kind: u8, items: &[Reply], protocol: Protocol, out: &mut Writer) {
    header(kind, items.len(), out);
    items.iter().for_each(|item| encode(item, protocol, out));
}

fn each_pair(before: &[u8], pairs: &[(Reply, Reply)], protocol: Protocol, out: &mut Writer) {
    for (first, second) in pairs {
        out.raw(before);
        encode(first, protocol, out);
        encode(second, protocol, out);
    }
}

fn line(kind: u8, text: &[u8], out: &mut Writer) {
    out.u8(kind);
    out.raw(text);
    out.raw(b"\r\n");
}

fn blob(kind: u8, format: &str, text: &str, out: &mut Writer) {
    header(kind, format.len() + text.len(), out);
    out.raw(format.as_bytes());
    out.raw(text.as_bytes());
    out.raw(b"\r\n");
}

fn header(kind: u8, count: usize, out: &mut Writer) {
    let digit = |number: usize| b'0' + number as u8;
    match count {
        0..10 => out.raw(&[kind, digit(count), b'\r', b'\n']),
        10..100 => out.raw(&[kind, digit(count / 10), digit(count % 10), b'\r', b'\n']),
        100..1000 => {
            out.raw(&[kind, digit(count / 100), digit(count / 10 % 10), digit(count % 10), b'\r', b'\n']);
        }
        _ => {
            out.u8(kind);
            digits(count as u64, out);
        }
    }
}

/// Appends a number and the end of its line. `write!` would cost as much as the rest of a short reply.
fn digits(mut number: u64, out: &mut Writer) {
    let (mut text, mut first) = (*b"00000000000000000000\r\n", 20);
    loop {
        first -= 1;
        text[first] += (number % 10) as u8;
        number /= 10;
        if number == 0 {
            return out.raw(&text[first..]);
        }
    }
}

//! One TLS session on a non-blocking socket: the handshake, then records in and out.
//!
//! The event loop relies on two properties of a plain socket, and a session keeps both. A read reports whether more may
//! be waiting, because readiness is edge-triggered. A write counts bytes only once the socket has taken them, so the
//! caps on queued bytes and the half-close after the last reply work unchanged.

use super::failure::Failure;
use crate::limits::STRANGER_BYTES_MAX;
use mio::net::TcpStream;
use rustls::Connection;
use rustls::pki_types::CertificateDer;
use std::cell::RefCell;
use std::io::{self, ErrorKind, IoSlice, Read, Write};

/// The smallest and largest read from the socket, in bytes. Within these bounds a read matches the caller's free space,
/// so that little stays undecrypted. By itself, rustls would always use the smallest size.
const RECORDS_BYTES: (usize, usize) = (4 << 10, 64 << 10);

thread_local! {
    /// The buffer for incoming TLS records. All sessions of a thread share it, so idle connections need none.
    static RECORDS: RefCell<Box<[u8]>> = RefCell::new(vec![0; RECORDS_BYTES.1].into_boxed_slice());
}

/// The outcome of a read.
#[derive(Clone, Copy, Debug)]
pub(in crate::sockets) struct Reading {
    /// Bytes given to the caller; 0 if no record is whole yet.
    pub(in crate::sockets) count: usize,
    /// Bytes to charge to the turn's budget. Padded records cost more than they yield.
    pub(in crate::sockets) cost: usize,
    /// Another read may yield more, without a new event.
    pub(in crate::sockets) has_more: bool,
}

#[derive(Debug)]
pub(super) struct Session {
    tls: Connection,
    /// Bytes read during the handshake.
    handshake_bytes: usize,
    /// Received ciphertext that is not decrypted yet, because the caller's buffer was full.
    undecrypted: Vec<u8>,
    /// Bytes that are encrypted, but not yet reported as written.
    unreported: usize,
}

impl Session {
    pub(super) fn new(tls: impl Into<Connection>) -> Box<Self> {
        Box::new(Self { tls: tls.into(), handshake_bytes: 0, undecrypted: Vec::new(), unreported: 0 })
    }

    /// Returns whether the handshake is complete. If it is not, the socket is empty.
    pub(super) fn shake_hands(&mut self, socket: &mut TcpStream) -> Result<bool, Failure> {
        while self.tls.is_handshaking() {
            self.flush(socket).map_err(|error| self.broken(&error))?;
            if self.handshake_bytes >= STRANGER_BYTES_MAX {
                return Err(Failure::Other(format!("its TLS handshake has over {STRANGER_BYTES_MAX} bytes")));
            }
            match self.tls.read_tls(socket) {
                Ok(0) => return Err(self.broken(&ErrorKind::UnexpectedEof.into())),
                Ok(count) => self.handshake_bytes += count,
                Err(error) if error.kind() == ErrorKind::WouldBlock => return Ok(false),
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(error) => return Err(self.broken(&error)),
            }
            self.process(socket)?;
        }
        self.flush(socket).map_err(|error| self.broken(&error))?;
        Ok(true)
    }

    pub(super) fn read(&mut self, socket: &mut TcpStream, space: &mut [u8]) -> io::Result<Option<Reading>> {
        let left_over = std::mem::take(&mut self.undecrypted);
        let (mut count, mut has_ended) = self.decrypt(socket, &left_over, space)?;
        let (mut received, mut has_more) = (0, false);
        if count < space.len() && !has_ended {
            RECORDS.with_borrow_mut(|records| {
                let records = &mut records[..space.len().clamp(RECORDS_BYTES.0, RECORDS_BYTES.1)];
                match socket.read(records) {
                    Ok(0) => has_ended = true,
                    Ok(bytes) => (received, has_more) = (bytes, bytes == records.len()),
                    Err(error) if error.kind() == ErrorKind::WouldBlock && count > 0 => {}
                    // Deliver the plaintext first. The next read will find that the connection has ended.
                    Err(_) if count > 0 => has_more = true,
                    Err(error) => return Err(error),
                }
                let records = records.get(..received).unwrap_or_default();
                let (more, is_closed) =
                    self.decrypt(socket, records, space.get_mut(count..).unwrap_or_default())?;
                count += more;
                has_ended |= is_closed;
                Ok(())
            })?;
        }
        // Every protocol here frames its messages, so an end without `close_notify` hides nothing.
        let has_more = has_more || has_ended || count == space.len();
        Ok((count > 0 || !has_ended).then_some(Reading { count, cost: count.max(received), has_more }))
    }

    /// Decrypts into `space` until it is full or `records` are used up. Returns the bytes decrypted, and whether the
    /// peer has closed the session after them.
    fn decrypt(
        &mut self,
        socket: &mut TcpStream,
        mut records: &[u8],
        space: &mut [u8],
    ) -> io::Result<(usize, bool)> {
        let mut count = 0;
        while let Some(rest) = space.get_mut(count..).filter(|rest| !rest.is_empty()) {
            match self.tls.reader().read(rest) {
                Ok(0) => return Ok((count, true)),
                Ok(bytes) => count += bytes,
                Err(error) if error.kind() != ErrorKind::WouldBlock => return Err(error),
                Err(_) if records.is_empty() => break,
                Err(_) => {
                    self.tls.read_tls(&mut records)?;
                    self.process(socket).map_err(io::Error::other)?;
                }
            }
        }
        self.undecrypted.extend_from_slice(records);
        Ok((count, false))
    }

    pub(super) fn write(&mut self, socket: &mut TcpStream, slices: &[IoSlice<'_>]) -> io::Result<usize> {
        if self.unreported == 0 {
            self.unreported = self.tls.writer().write_vectored(slices)?;
        }
        self.flush(socket)?;
        if self.has_unsent() {
            Err(ErrorKind::WouldBlock.into())
        } else {
            Ok(std::mem::take(&mut self.unreported))
        }
    }

    /// Writes records until none is left or the socket is full.
    pub(super) fn flush(&mut self, socket: &mut TcpStream) -> io::Result<()> {
        while self.has_unsent() {
            match self.tls.write_tls(&mut Sending(socket)) {
                Ok(0) => return Err(ErrorKind::WriteZero.into()),
                Ok(_) => {}
                Err(error) if error.kind() == ErrorKind::WouldBlock => break,
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }

    pub(super) fn say_goodbye(&mut self, socket: &mut TcpStream) {
        self.tls.send_close_notify();
        // Best effort: the connection ends whether or not this write succeeds.
        let _ = self.flush(socket);
    }

    pub(super) fn has_unsent(&self) -> bool {
        self.tls.wants_write()
    }

    pub(super) fn chain(&self) -> &[CertificateDer<'static>] {
        self.tls.peer_certificates().unwrap_or_default()
    }

    fn process(&mut self, socket: &mut TcpStream) -> Result<(), Failure> {
        let Err(error) = self.tls.process_new_packets() else { return Ok(()) };
        // Send the alert that tells the peer why. The connection ends whether or not this write succeeds.
        let _ = self.flush(socket);
        Err(Failure::of(&error, self.tls.protocol_version().is_some()))
    }

    fn broken(&self, error: &io::Error) -> Failure {
        if self.handshake_bytes == 0 { Failure::Unanswered } else { Failure::Broken(error.to_string()) }
    }
}

/// Writes a single record with `send`, which costs the kernel less than `writev`.
struct Sending<'a>(&'a mut TcpStream);

impl Write for Sending<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.write(bytes)
    }

    fn write_vectored(&mut self, slices: &[IoSlice<'_>]) -> io::Result<usize> {
        if let [one] = slices { self.0.write(one) } else { self.0.write_vectored(slices) }
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

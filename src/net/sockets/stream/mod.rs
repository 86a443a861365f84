//! A socket that is plain or encrypted. Everything above it reads and writes the same bytes in both cases.
//!
//! ```text
//! accepted by a server with TLS   Undecided --first bytes--> Plain
//!                                           '--------------> Handshake -> Encrypted
//! dialed with a trusted CA                                   Handshake -> Encrypted
//! ```

mod failure;
mod session;

pub(super) use failure::Failure;
pub(super) use session::Reading;

use crate::tls::Tls;
use mio::net::TcpStream;
use rustls::ClientConnection;
use rustls::pki_types::CertificateDer;
use session::Session;
use std::io::{self, ErrorKind, IoSlice, Read, Write};
use std::net::Shutdown;

/// A socket, and the TLS session on it if there is one.
#[derive(Debug)]
pub(super) struct Stream {
    pub(super) socket: TcpStream,
    layer: Layer,
}

#[derive(Debug)]
enum Layer {
    Plain,
    Undecided,
    Handshake(Box<Session>),
    Encrypted(Box<Session>),
}

impl Stream {
    /// Wraps an accepted socket. With `may_encrypt`, the first bytes received decide between TLS and plain.
    pub(super) fn accepted(socket: TcpStream, may_encrypt: bool) -> Self {
        Self { socket, layer: if may_encrypt { Layer::Undecided } else { Layer::Plain } }
    }

    /// A dialed socket, encrypted if there is a session.
    pub(super) fn dialed(socket: TcpStream, session: Option<ClientConnection>) -> Self {
        Self {
            socket,
            layer: session.map_or(Layer::Plain, |session| Layer::Handshake(Session::new(session))),
        }
    }

    /// Tells TLS from plain by the first bytes, if they have arrived. They stay in the socket.
    ///
    /// A TLS record begins with the bytes 22, 3 and a minor version. No text protocol begins like that, and read as a
    /// native frame's length they far exceed the size of a Hello.
    pub(super) fn decide(&mut self, tls: &Tls) -> io::Result<()> {
        let mut first = [0; 3];
        let count = match self.socket.peek(&mut first) {
            Err(error) if error.kind() == ErrorKind::WouldBlock => return Ok(()),
            outcome => outcome?,
        };
        self.layer = match first.get(..count).unwrap_or_default() {
            [] => return Err(ErrorKind::UnexpectedEof.into()),
            [22] | [22, 3] => Layer::Undecided,
            [22, 3, 1..=4] => Layer::Handshake(Session::new(tls.session().map_err(io::Error::other)?)),
            _ => Layer::Plain,
        };
        Ok(())
    }

    /// Takes the handshake as far as the bytes in the socket allow.
    pub(super) fn shake_hands(&mut self) -> Result<(), Failure> {
        let Layer::Handshake(session) = &mut self.layer else { return Ok(()) };
        if session.shake_hands(&mut self.socket)? {
            self.layer = match std::mem::replace(&mut self.layer, Layer::Undecided) {
                Layer::Handshake(session) => Layer::Encrypted(session),
                other @ (Layer::Plain | Layer::Undecided | Layer::Encrypted(_)) => other,
            };
        }
        Ok(())
    }

    /// Reads into `space`, with at most one system call. `None` at the end of the stream.
    #[inline]
    pub(super) fn read(&mut self, space: &mut [u8]) -> io::Result<Option<Reading>> {
        match &mut self.layer {
            Layer::Plain => {
                let count = self.socket.read(space)?;
                // A short read means the socket is empty, and new data raises a new event (epoll(7), question 9).
                // Another read would cost as much as the reply.
                Ok((count > 0).then_some(Reading { count, cost: count, has_more: count == space.len() }))
            }
            Layer::Encrypted(session) => session.read(&mut self.socket, space),
            Layer::Undecided | Layer::Handshake(_) => Err(ErrorKind::WouldBlock.into()),
        }
    }

    /// Writes like a socket. After `WouldBlock`, the next write must begin with the same bytes.
    #[inline]
    pub(super) fn write(&mut self, slices: &[IoSlice<'_>]) -> io::Result<usize> {
        match (&mut self.layer, slices) {
            (Layer::Plain, [one]) => self.socket.write(one),
            (Layer::Plain, _) => self.socket.write_vectored(slices),
            (Layer::Encrypted(session), _) => session.write(&mut self.socket, slices),
            (Layer::Undecided | Layer::Handshake(_), _) => Err(ErrorKind::WouldBlock.into()),
        }
    }

    /// Writes the records that the socket has not taken yet.
    pub(super) fn flush(&mut self) -> io::Result<()> {
        match &mut self.layer {
            Layer::Plain | Layer::Undecided => Ok(()),
            Layer::Handshake(session) | Layer::Encrypted(session) => session.flush(&mut self.socket),
        }
    }

    /// Sends TLS `close_notify` on an encrypted stream. Some libraries report an error if a connection ends without it.
    pub(super) fn say_goodbye(&mut self) {
        if let Layer::Encrypted(session) = &mut self.layer {
            session.say_goodbye(&mut self.socket);
        }
    }

    /// Closes the sending side. The next read detects a broken connection.
    pub(super) fn end_writing(&mut self) {
        self.say_goodbye();
        let _ = self.socket.shutdown(Shutdown::Write);
    }

    /// Whether the stream is known to be plain, or has completed its TLS handshake.
    pub(super) fn is_settled(&self) -> bool {
        matches!(self.layer, Layer::Plain | Layer::Encrypted(_))
    }

    pub(super) fn is_in_handshake(&self) -> bool {
        matches!(self.layer, Layer::Handshake(_))
    }

    pub(super) fn is_encrypted(&self) -> bool {
        matches!(self.layer, Layer::Encrypted(_))
    }

    /// Whether encrypted TLS records are waiting for space in the socket.
    pub(super) fn has_unsent(&self) -> bool {
        match &self.layer {
            Layer::Plain | Layer::Undecided => false,
            Layer::Handshake(session) | Layer::Encrypted(session) => session.has_unsent(),
        }
    }

    /// The peer's certificate chain. The peer has proved that it holds the key of the first certificate.
    pub(super) fn chain(&self) -> &[CertificateDer<'static>] {
        match &self.layer {
            Layer::Encrypted(session) => session.chain(),
            Layer::Plain | Layer::Undecided | Layer::Handshake(_) => &[],
        }
    }
}

//! A proxy between clients and a cluster that cuts connections in the middle of requests.
//!
//! It has a port for each server, and replaces the addresses in contact lists with its own. A client with forwarder
//! routing therefore never learns a server's address.

use bytes::Bytes;
use gtstore_protocol::wire::Message;
use gtstore_protocol::wire::client::{ClientReply, ClientRequest, DataReply, DataResult};
use gtstore_protocol::wire::codec::Writer;
use gtstore_protocol::wire::frame::{Decoder, Frame, HEADER_BYTES, write_frame};
use std::collections::BTreeMap;
use std::io::{self, Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex};

/// Each of the three kinds of cut hits one in this many requests.
const CUT_EVERY: u64 = 100;

/// The proxy. It stops listening when it is dropped.
#[derive(Default)]
pub struct Proxy {
    /// Its own address for each server's.
    ports: Mutex<BTreeMap<String, String>>,
    requests: AtomicU64,
    results: AtomicU64,
    /// Cuts inside a request, right after a request, and in the place of a result.
    cuts: [AtomicU64; 3],
}

impl Proxy {
    /// The address that leads to a server.
    pub fn before(self: &Arc<Self>, server: &str) -> String {
        self.ports
            .lock()
            .unwrap()
            .entry(server.to_owned())
            .or_insert_with(|| self.listen(server.to_owned()))
            .clone()
    }

    /// The cuts so far: inside a request, right after a request, and in the place of a result.
    pub fn cuts(&self) -> [u64; 3] {
        self.cuts.each_ref().map(|count| count.load(Relaxed))
    }

    /// The results of commands and reads that were passed on to clients.
    pub fn delivered(&self) -> u64 {
        self.results.load(Relaxed) - self.cuts()[2]
    }

    fn listen(self: &Arc<Self>, server: String) -> String {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let (addr, proxy) = (listener.local_addr().unwrap().to_string(), Arc::downgrade(self));
        std::thread::spawn(move || {
            for client in listener.incoming().flatten() {
                let Some(proxy) = proxy.upgrade() else { return };
                let Ok(server) = TcpStream::connect(&server) else { continue };
                proxy.relay(&client, &server, Self::requests);
                proxy.relay(&server, &client, Self::replies);
            }
        });
        addr
    }

    /// Runs one direction of a connection on a thread, and closes both when it ends.
    fn relay(
        self: &Arc<Self>,
        source: &TcpStream,
        target: &TcpStream,
        pass: fn(&Arc<Self>, &TcpStream, &TcpStream) -> io::Result<()>,
    ) {
        let (proxy, source, target) =
            (Arc::clone(self), source.try_clone().unwrap(), target.try_clone().unwrap());
        std::thread::spawn(move || {
            // Either side may have closed already.
            let _ = target.set_nodelay(true).and_then(|()| pass(&proxy, &source, &target));
            let _ = (source.shutdown(Shutdown::Both), target.shutdown(Shutdown::Both));
        });
    }

    fn requests(self: &Arc<Self>, client: &TcpStream, mut server: &TcpStream) -> io::Result<()> {
        let is_data = |frame: Frame| {
            matches!(ClientRequest::decode(frame.kind, frame.body), Ok(ClientRequest::Data { .. }))
        };
        loop {
            let (bytes, messages) = read_frame(client)?;
            let turn =
                messages.into_iter().any(is_data).then(|| self.requests.fetch_add(1, Relaxed) % CUT_EVERY);
            let (kind, length) = match turn {
                Some(25) => (0, bytes.len() / 2),
                Some(75) => (1, bytes.len()),
                Some(_) | None => {
                    server.write_all(&bytes)?;
                    continue;
                }
            };
            self.cuts[kind].fetch_add(1, Relaxed);
            client.shutdown(Shutdown::Both)?;
            return server.write_all(&bytes[..length]);
        }
    }

    fn replies(self: &Arc<Self>, server: &TcpStream, mut client: &TcpStream) -> io::Result<()> {
        let (welcome, _) = read_frame(server)?;
        client.write_all(&welcome)?;
        loop {
            for frame in read_frame(server)?.1 {
                let mut reply =
                    ClientReply::decode(frame.kind, frame.body).map_err(|_| io::ErrorKind::InvalidData)?;
                if let ClientReply::Contact(contacts) = &mut reply {
                    contacts.nodes.iter_mut().for_each(|(_, addr)| *addr = self.before(addr));
                }
                let is_result =
                    matches!(reply, ClientReply::Data(DataReply { result: DataResult::Found { .. }, .. }));
                if is_result && self.results.fetch_add(1, Relaxed).is_multiple_of(CUT_EVERY) {
                    self.cuts[2].fetch_add(1, Relaxed);
                    return Ok(());
                }
                let mut out = Writer::default();
                write_frame(&mut out, frame.request, &reply);
                client.write_all(&out.into_bytes())?;
            }
        }
    }
}

impl Drop for Proxy {
    fn drop(&mut self) {
        // A connection wakes the listener's thread, which then ends.
        self.ports.lock().unwrap().values().for_each(|addr| drop(TcpStream::connect(addr)));
    }
}

/// The bytes of the next frame, and its messages.
fn read_frame(mut source: &TcpStream) -> io::Result<(Bytes, Vec<Frame>)> {
    let mut bytes = vec![0; HEADER_BYTES];
    source.read_exact(&mut bytes)?;
    let length = u32::from_le_bytes(*bytes.first_chunk().unwrap()) as usize;
    bytes.resize(HEADER_BYTES + length, 0);
    source.read_exact(&mut bytes[HEADER_BYTES..])?;
    let mut decoder = Decoder::default();
    decoder.extend(&bytes);
    Ok((bytes.into(), std::iter::from_fn(|| decoder.next_frame(length).unwrap()).collect()))
}

//! A mirror's lag and counts, and the thread that serves them to Prometheus.

use crate::exit::Failure;
use gtstore_net::clock;
use gtstore_protocol::types::Instant;
use gtstore_server::console::say;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Weak};
use std::time::Duration;

/// The most bytes that are read of a scraper's request, and how long a scraper may be silent.
const HEAD_BYTES_MAX: u64 = 8192;
const SILENCE_MAX: Duration = Duration::from_secs(2);

#[derive(Default)]
pub(super) struct Figures {
    pub(super) is_active: AtomicBool,
    pub(super) keys: AtomicU64,
    pub(super) resets: AtomicU64,
    pub(super) repairs: AtomicU64,
    /// The copy has every change from before this monotonic time, in microseconds; 0 if no such time is known.
    complete_until: AtomicU64,
}

/// An HTTP port that serves the mirror's metrics until this is dropped.
pub(super) struct Metrics {
    pub(super) figures: Arc<Figures>,
    addr: Option<SocketAddr>,
}

impl Metrics {
    pub(super) fn start(listen: Option<&str>) -> Result<Self, Failure> {
        let mut metrics = Self { figures: Arc::default(), addr: None };
        let Some(listen) = listen else { return Ok(metrics) };
        let failure =
            |error| Failure::usage(format!("cannot listen on {listen}: {error}; choose another --metrics"));
        let (listener, figures) =
            (TcpListener::bind(listen).map_err(failure)?, Arc::downgrade(&metrics.figures));
        let addr = metrics.addr.insert(listener.local_addr()?);
        say(format_args!("metrics at http://{addr}/metrics"));
        std::thread::Builder::new().spawn(move || serve(&listener, &figures))?;
        Ok(metrics)
    }
}

impl Drop for Metrics {
    fn drop(&mut self) {
        // Drop the metrics and connect once, which ends the serving thread. In the interactive shell, the port must be
        // free for the next command.
        self.figures = Arc::default();
        self.addr.inspect(|addr| drop(TcpStream::connect_timeout(addr, SILENCE_MAX)));
    }
}

fn serve(listener: &TcpListener, figures: &Weak<Figures>) {
    for stream in listener.incoming() {
        let Some(figures) = figures.upgrade() else { return };
        // A failure concerns only that scraper.
        drop(stream.and_then(|stream| answer(stream, &figures.text())));
    }
}

fn answer(mut stream: TcpStream, body: &str) -> io::Result<()> {
    stream.set_read_timeout(Some(SILENCE_MAX))?;
    let mut lines = BufReader::new((&stream).take(HEAD_BYTES_MAX)).lines();
    while lines.next().transpose()?.is_some_and(|line| !line.is_empty()) {}
    let head = "HTTP/1.1 200 OK\r\nContent-Type: text/plain; version=0.0.4\r\nConnection: close";
    stream.write_all(format!("{head}\r\nContent-Length: {}\r\n\r\n{body}", body.len()).as_bytes())
}

impl Figures {
    pub(super) fn complete(&self, until: Instant) {
        self.complete_until.fetch_max(until.0.max(1), Relaxed);
    }

    /// Marks the lag as unknown.
    pub(super) fn forget_lag(&self) {
        self.complete_until.store(0, Relaxed);
    }

    /// The age of the oldest change that the copy may lack, if that is known.
    pub(super) fn lag_us(&self) -> Option<u64> {
        let until = self.complete_until.load(Relaxed);
        (until > 0).then(|| clock::mono().micros_since(Instant(until)))
    }

    fn text(&self) -> String {
        let lag = self.lag_us().map_or("+Inf".to_owned(), |us| format!("{:.3}", us as f64 / 1e6));
        let is_active = u8::from(self.is_active.load(Relaxed)).to_string();
        let [keys, resets, repairs] =
            [&self.keys, &self.resets, &self.repairs].map(|count| count.load(Relaxed).to_string());
        let metrics = [
            ("lag_seconds", "gauge", "Age of the oldest change that the copy may lack.", lag),
            ("active", "gauge", "1 while this process holds the mirror's lock.", is_active),
            ("keys_total", "counter", "Keys that were brought up to date.", keys),
            ("resets_total", "counter", "Times that all keys had to be read.", resets),
            ("repairs_total", "counter", "Keys that somebody else had changed in the copy.", repairs),
        ];
        let lines = metrics.map(|(name, kind, help, value)| {
            let name = format!("gtstore_mirror_{name}");
            format!("# HELP {name} {help}\n# TYPE {name} {kind}\n{name} {value}\n")
        });
        lines.concat()
    }
}

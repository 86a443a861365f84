//! Compresses and decompresses gzip and zstd. Import detects them by a file's first bytes, and export by its name.
//! Import also reads the snapshots that Valkey has compressed with LZ4 or zstd.

use super::record::refusal;
use crate::limits::{IMPORT_GAP_BYTES_MAX, IMPORT_ZSTD_WINDOW_BYTES_MAX};
use flate2::bufread::GzDecoder;
use flate2::write::GzEncoder;
use gtstore_protocol::text::human_bytes;
use ruzstd::decoding::errors::{FrameDecoderError, ReadFrameHeaderError};
use ruzstd::decoding::{BlockDecodingStrategy, FrameDecoder};
use ruzstd::encoding::{CompressionLevel, compress_to_vec};
use std::io::{self, BufRead, BufReader, ErrorKind, Read, Write};
use std::ops::RangeInclusive;

/// Bytes that go into one frame of zstd. The encoder takes a frame's input all at once.
const FRAME_BYTES: usize = 1 << 20;
/// The magic numbers that a compressed file begins with.
const MAGIC: [Magic; 5] = [
    Magic { first: 0x1f..=0x1f, rest: b"\x8b", codec: Codec::Gzip },
    Magic { first: 0x28..=0x28, rest: b"\xb5\x2f\xfd", codec: Codec::Zstd },
    // The 16 numbers of skippable frames (RFC 8878, section 3.1.2), one of which `pzstd` writes first.
    Magic { first: 0x50..=0x5f, rest: b"\x2a\x4d\x18", codec: Codec::Zstd },
    // Valkey's envelope: "VCS", its version, the codec, a zero, and 1 for a snapshot. The codec's frame follows it.
    Magic { first: b'V'..=b'V', rest: b"CS\x01\x01\0\x01", codec: Codec::ValkeyLz4 },
    Magic { first: b'V'..=b'V', rest: b"CS\x01\x02\0\x01", codec: Codec::ValkeyZstd },
];

/// Magic numbers that differ only in their first byte.
struct Magic {
    first: RangeInclusive<u8>,
    rest: &'static [u8],
    codec: Codec,
}

impl Magic {
    /// Whether these bytes are one of the numbers, or the start of one.
    fn begins_with(&self, start: &[u8]) -> bool {
        start
            .split_first()
            .is_none_or(|(first, rest)| self.first.contains(first) && self.rest.starts_with(rest))
    }
}

/// How an imported file is compressed, according to its first bytes.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Codec {
    Gzip,
    Zstd,
    ValkeyLz4,
    ValkeyZstd,
}

/// How a file is compressed, according to its name.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Compression {
    Gzip,
    Zstd,
}

impl Compression {
    /// Splits `all.csv.gz` into `all.csv` and gzip.
    pub(super) fn of_name(name: &str) -> (&str, Option<Self>) {
        let Some((stem, extension)) = name.rsplit_once('.') else { return (name, None) };
        match extension.to_ascii_lowercase().as_str() {
            "gz" | "gzip" => (stem, Some(Compression::Gzip)),
            "zst" | "zstd" => (stem, Some(Compression::Zstd)),
            _ => (name, None),
        }
    }
}

impl Codec {
    pub(super) fn name(self) -> &'static str {
        match self {
            Codec::Gzip => "gzip",
            Codec::Zstd | Codec::ValkeyZstd => "zstd",
            Codec::ValkeyLz4 => "LZ4",
        }
    }

    /// Rewords a decoder's error as damaged data. An error from the operating system is returned unchanged.
    pub(super) fn blame(self, error: io::Error) -> io::Error {
        if error.raw_os_error().is_some() {
            return error;
        }
        refusal(format!("the {} data is damaged, cut short or not supported: {error}", self.name()))
    }
}

/// Waits for the first bytes of `input`, and decompresses the input if they are a known magic number.
pub(super) fn unpack(
    mut input: impl Read + Send + 'static,
) -> io::Result<(Box<dyn Read + Send>, Option<Codec>)> {
    let mut start = Vec::new();
    while MAGIC.iter().any(|magic| start.len() <= magic.rest.len() && magic.begins_with(&start)) {
        // A terminal reports end of input only once, so it must not be read again.
        if input.by_ref().take(1).read_to_end(&mut start)? == 0 {
            return Ok((Box::new(io::Cursor::new(start)), None));
        }
    }
    let codec = MAGIC.iter().find(|magic| magic.begins_with(&start)).map(|magic| magic.codec);
    let start = io::Cursor::new(start);
    let unpacked: Box<dyn Read + Send> = match codec {
        None => Box::new(start.chain(input)),
        Some(Codec::Gzip) => Box::new(Members(Some(GzDecoder::new(BufReader::new(start.chain(input)))))),
        Some(Codec::Zstd) => Box::new(Frames::new(start.chain(input))),
        Some(Codec::ValkeyLz4) => {
            Box::new(Lz4Frames(lz4_flex::frame::FrameDecoder::new(BufReader::new(input))))
        }
        Some(Codec::ValkeyZstd) => Box::new(Frames::new(input)),
    };
    Ok((unpacked, codec))
}

/// Decodes LZ4 to the end of the input. The decoder alone would stop after one frame, and hide what follows it.
struct Lz4Frames<R: Read>(lz4_flex::frame::FrameDecoder<BufReader<R>>);

impl<R: Read> Read for Lz4Frames<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        loop {
            let bytes = self.0.read(buffer)?;
            if bytes > 0 || buffer.is_empty() || self.0.get_mut().fill_buf()?.is_empty() {
                return Ok(bytes);
            }
        }
    }
}

/// Decodes all members of a gzip stream; `None` after the last. Unlike `MultiGzDecoder`, and like `gzip`, it accepts
/// the zeros with which tapes and `dd conv=sync` fill the last block.
struct Members<R>(Option<GzDecoder<BufReader<R>>>);

impl<R: Read> Read for Members<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while let Some(member) = &mut self.0 {
            let bytes = member.read(buffer)?;
            if bytes > 0 || buffer.is_empty() {
                return Ok(bytes);
            }
            let next = member.get_mut().fill_buf()?.first().copied();
            if next == Some(0) {
                skip_padding(member.get_mut())?;
            }
            let input = self.0.take().map(GzDecoder::into_inner);
            self.0 = input.filter(|_| matches!(next, Some(1..))).map(GzDecoder::new);
        }
        Ok(0)
    }
}

/// Consumes the rest of the input, which must be zeros.
fn skip_padding(input: &mut impl BufRead) -> io::Result<()> {
    let mut skipped = 0;
    while skipped <= IMPORT_GAP_BYTES_MAX {
        let bytes = match input.fill_buf()? {
            [] => return Ok(()),
            zeros if zeros.iter().all(|&byte| byte == 0) => zeros.len(),
            _ => return Err(io::Error::other("other data follows its end")),
        };
        input.consume(bytes);
        skipped += bytes;
    }
    Err(io::Error::other(format!("more than {IMPORT_GAP_BYTES_MAX} zeros follow its end")))
}

/// Decodes all frames of a zstd stream, and verifies their checksums. `StreamingDecoder` does neither.
struct Frames<R> {
    input: BufReader<R>,
    decoder: FrameDecoder,
    is_in_frame: bool,
}

impl<R: Read> Frames<R> {
    fn new(input: R) -> Self {
        let mut decoder = FrameDecoder::new();
        decoder.set_max_window_size(affordable_window_bytes());
        Self { input: BufReader::new(input), decoder, is_in_frame: false }
    }

    fn begin_frame(&mut self) -> io::Result<()> {
        match self.decoder.reset(&mut self.input) {
            Ok(()) => self.is_in_frame = true,
            Err(FrameDecoderError::ReadFrameHeaderError(ReadFrameHeaderError::SkipFrame {
                length, ..
            })) => {
                if io::copy(&mut self.input.by_ref().take(length.into()), &mut io::sink())? < length.into() {
                    return Err(ErrorKind::UnexpectedEof.into());
                }
            }
            Err(FrameDecoderError::WindowSizeTooBig { requested, max }) => {
                let (requested, max) = (human_bytes(requested), human_bytes(max));
                return Err(refusal(format!(
                    "its zstd window of {requested} is over the limit of {max}; unpack it with 'zstd -d' first"
                )));
            }
            Err(error) => return Err(io::Error::other(error)),
        }
        Ok(())
    }
}

/// The largest window for which this process gets memory. The decoder panics if an allocation fails, and holds three
/// times the window while its buffer grows.
fn affordable_window_bytes() -> u64 {
    let is_affordable = |window_bytes: &u64| {
        let mut trial = Vec::<u8>::new();
        let is_reserved =
            usize::try_from(3 * window_bytes).is_ok_and(|bytes| trial.try_reserve(bytes).is_ok());
        // Without this, the optimizer would assume that the unused allocation succeeds.
        std::hint::black_box(trial);
        is_reserved
    };
    let halves = std::iter::successors(Some(IMPORT_ZSTD_WINDOW_BYTES_MAX), |bytes| Some(bytes / 2));
    halves.take_while(|&bytes| bytes > 0).find(is_affordable).unwrap_or(0)
}

impl<R: Read> Read for Frames<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        loop {
            if !self.is_in_frame {
                if self.input.fill_buf()?.is_empty() {
                    return Ok(0);
                }
                self.begin_frame()?;
            } else if self.decoder.can_collect() > 0 {
                return self.decoder.read(buffer);
            } else if self.decoder.is_finished() {
                let stated = self.decoder.get_checksum_from_data();
                if stated.is_some() && stated != self.decoder.get_calculated_checksum() {
                    return Err(io::Error::other("wrong checksum"));
                }
                self.is_in_frame = false;
            } else {
                let one = BlockDecodingStrategy::UptoBlocks(1);
                self.decoder.decode_blocks(&mut self.input, one).map_err(io::Error::other)?;
            }
        }
    }
}

/// Compresses what an export writes, or passes it on.
pub(super) enum Packer<W: Write> {
    Plain(W),
    Gzip(Box<GzEncoder<W>>),
    Zstd { out: W, frame: Vec<u8> },
}

impl<W: Write> Packer<W> {
    pub(super) fn new(out: W, compression: Option<Compression>) -> Self {
        match compression {
            None => Packer::Plain(out),
            Some(Compression::Gzip) => {
                Packer::Gzip(Box::new(GzEncoder::new(out, flate2::Compression::new(3))))
            }
            Some(Compression::Zstd) => Packer::Zstd { out, frame: Vec::new() },
        }
    }

    pub(super) fn write(&mut self, bytes: &[u8]) -> io::Result<()> {
        match self {
            Packer::Plain(out) => out.write_all(bytes),
            Packer::Gzip(encoder) => encoder.write_all(bytes),
            Packer::Zstd { out, frame } => {
                if frame.len() >= FRAME_BYTES {
                    write_frame(out, frame)?;
                    frame.clear();
                }
                frame.extend_from_slice(bytes);
                Ok(())
            }
        }
    }

    pub(super) fn finish(self) -> io::Result<()> {
        match self {
            Packer::Plain(_) => Ok(()),
            Packer::Gzip(mut encoder) => encoder.try_finish(),
            Packer::Zstd { mut out, frame } => write_frame(&mut out, &frame),
        }
    }
}

fn write_frame(out: &mut impl Write, bytes: &[u8]) -> io::Result<()> {
    out.write_all(&compress_to_vec(bytes, CompressionLevel::Fastest))
}

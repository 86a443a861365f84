//! The caps and intervals of the command line and of the files that it reads, each with its reason.

use super::{KEY_BYTES_MAX, VALUE_BYTES_MAX};
use std::time::Duration;

/// Longest wait between two looks for Ctrl-C. The signal usually ends a wait itself, but may come just before it.
pub const INTERRUPT_POLL: Duration = Duration::from_millis(100);
/// Time for one answer of `/readyz`. A starting node may first have to ask its manager.
pub const PROBE_TIMEOUT: Duration = Duration::from_secs(5);
/// Pause between two probes of a server that is not ready yet.
pub const PROBE_EVERY: Duration = Duration::from_millis(250);
/// Most bytes read of an answer to a probe. Its reasons may name every node.
pub const PROBE_REPLY_BYTES_MAX: usize = 64 << 10;
/// Longest line read from a terminal without a line editor, in bytes. Linux itself cuts lines at 4096.
pub const TYPED_LINE_BYTES_MAX: usize = 64 << 10;
/// Longest line of a script, and longest text of a transaction, in bytes. As in an imported line, escapes can make the
/// text several times as long as its values.
pub const SCRIPT_BYTES_MAX: usize = IMPORT_LINE_BYTES_MAX;
/// Most words of such a text, or values if it is JSON: as many as Linux passes to a program. Each takes far more memory
/// than the two bytes that it needs in the text.
pub const SCRIPT_WORDS_MAX: usize = 1 << 18;
/// Lines that the prompt's history keeps.
pub const HISTORY_LINES_MAX: usize = 1000;
/// Longest line that is saved in the history, in bytes.
pub const HISTORY_LINE_BYTES_MAX: usize = 4096;
/// Largest history file that is used, in bytes. It is read whole. Its escapes may double a line.
pub const HISTORY_FILE_BYTES_MAX: usize = 8 << 20;
const _: () = assert!(HISTORY_FILE_BYTES_MAX > HISTORY_LINES_MAX * (2 * HISTORY_LINE_BYTES_MAX + 2));
/// Largest `config.toml` in bytes: far more than its seven keys need.
pub const CONFIG_BYTES_MAX: usize = 64 << 10;
/// Keys that `gtstore keys` sorts in memory: at most 100 MiB. More are printed in the order in which they come.
pub const KEYS_SORTED_MAX: usize = 100_000;
/// Timeout of a request that only improves a hint, such as the keyspaces for Tab, in milliseconds. The user waits.
pub const HINT_TIMEOUT_MS: u32 = 500;
/// Longest line of an imported file, in bytes: the largest key and value, with every byte escaped to six in JSON,
/// and some slack. A longer line means the wrong kind of file, and may never end.
pub const IMPORT_LINE_BYTES_MAX: usize = 8 << 20;
const _: () = assert!(IMPORT_LINE_BYTES_MAX >= (KEY_BYTES_MAX + VALUE_BYTES_MAX) * 6 + 1024);
/// Bytes at the start of an imported file that decide its format.
pub const IMPORT_HEAD_BYTES: usize = 1 << 20;
/// How long an import waits for more of these bytes from a pipe, in milliseconds. A slow writer's first records are
/// stored that much later.
pub const IMPORT_HEAD_WAIT_MS: u64 = 500;
/// Most cells of an imported row, fields of an object or words of a command: the columns of an Excel sheet. Each takes
/// far more memory than the one byte that it needs in the file.
pub const IMPORT_COLUMNS_MAX: usize = 16_384;
/// Largest settings file in bytes. It is parsed whole, into many times its size.
pub const IMPORT_SETTINGS_BYTES_MAX: usize = 1 << 20;
/// Deepest nesting of YAML and TOML, which are read by recursion.
pub const SETTINGS_DEPTH_MAX: usize = 64;
/// Most bytes of an imported file without a record: empty lines, white space or padding, which may never end. It allows
/// for the million empty rows of a spreadsheet.
pub const IMPORT_GAP_BYTES_MAX: usize = 64 << 20;
/// Keys that an import remembers to tell of repeated ones, as hashes in 5 MiB.
pub const IMPORT_KEYS_REMEMBERED_MAX: usize = 400_000;
/// Largest window of an imported zstd file in bytes, which the decoder holds in memory. The `zstd` program has the same
/// default limit.
pub const IMPORT_ZSTD_WINDOW_BYTES_MAX: u64 = 128 << 20;
/// Bytes of records that an import reads ahead.
pub const IMPORT_QUEUE_BYTES: usize = 512 << 10;
/// Writes that an import keeps in flight. Each waits for a sync, so this many per sync bound its rate.
pub const IMPORT_IN_FLIGHT: usize = 2048;

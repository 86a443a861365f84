//! The caps and intervals of the command line and of the files that it reads, each with its reason.

use super::{KEY_BYTES_MAX, VALUE_BYTES_MAX};
use std::time::Duration;

/// Longest wait between two looks for Ctrl-C. The signal usually ends a wait itself, but may come just before it.
pub const INTERRUPT_POLL: Duration = Duration::from_millis(100);
/// Longest line read from a terminal without a line editor, in bytes. Linux itself cuts lines at 4096.
pub const TYPED_LINE_BYTES_MAX: usize = 64 << 10;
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
/// Deepest nesting of imported YAML, which is read by recursion.
pub const IMPORT_DEPTH_MAX: usize = 64;
/// Largest window of an imported zstd file in bytes, which the decoder holds in memory. The `zstd` program has the same
/// default limit.
pub const IMPORT_ZSTD_WINDOW_BYTES_MAX: u64 = 128 << 20;
/// Bytes of records that an import reads ahead.
pub const IMPORT_QUEUE_BYTES: usize = 512 << 10;
/// Writes that an import keeps in flight. Each waits for a sync, so this many per sync bound its rate.
pub const IMPORT_IN_FLIGHT: usize = 2048;

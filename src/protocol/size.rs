//! Formats a number of bytes for people. It is not in `text`, because the client library needs it and is built without
//! that module.

/// A number of bytes for a person: `0 B`, `12.3 KiB`.
pub fn human_bytes(bytes: u64) -> String {
    const UNITS: [&str; 4] = ["KiB", "MiB", "GiB", "TiB"];
    let (mut value, mut unit) = (bytes as f64, None);
    for name in UNITS {
        if value >= 1024.0 {
            (value, unit) = (value / 1024.0, Some(name));
        }
    }
    match unit {
        Some(unit) => format!("{value:.1} {unit}"),
        None => format!("{bytes} B"),
    }
}

//! Tells which cells a spreadsheet would run as a formula (CWE-1236). `csv` and `tsv` keep those as text.

/// What begins a formula. Spreadsheets for East Asian languages take the full-width forms too.
const STARTS: [char; 8] = ['=', '+', '-', '@', '＝', '＋', '－', '＠'];

/// Whether a spreadsheet may run a cell. Some trim it first. A number with a sign is only a number.
pub(crate) fn is_formula(cell: &str) -> bool {
    let trimmed = cell.trim_start_matches(|letter: char| {
        letter.is_whitespace() || letter.is_control() || letter == '\u{feff}'
    });
    cell.starts_with(['\t', '\r']) || trimmed.starts_with(STARTS) && !is_number(trimmed)
}

/// Rust also parses `-inf` and `-nan`, which a spreadsheet takes for names.
fn is_number(text: &str) -> bool {
    text.ends_with(|last: char| last.is_ascii_digit() || last == '.') && text.parse::<f64>().is_ok()
}

//! Detects cells that a spreadsheet would run as a formula (CWE-1236). `csv` and `tsv` escape such cells.

/// The characters that begin a formula. Spreadsheets for East Asian languages accept the full-width forms too.
const STARTS: [char; 8] = ['=', '+', '-', '@', '＝', '＋', '－', '＠'];

/// Whether a spreadsheet may run a cell as a formula. Some spreadsheets trim the cell first. A signed number is not a
/// formula.
pub(crate) fn is_formula(cell: &str) -> bool {
    let trimmed = cell.trim_start_matches(|letter: char| {
        letter.is_whitespace() || letter.is_control() || letter == '\u{feff}'
    });
    cell.starts_with(['\t', '\r']) || trimmed.starts_with(STARTS) && !is_number(trimmed)
}

/// Whether a text is a plain number. Rust also parses `-inf` and `-nan`, but a spreadsheet treats those as names.
fn is_number(text: &str) -> bool {
    text.ends_with(|last: char| last.is_ascii_digit() || last == '.') && text.parse::<f64>().is_ok()
}

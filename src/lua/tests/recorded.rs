//! The libraries give what Redis gave for the same code, errors included.

use super::{SHOW, outcome, sandbox};

#[test]
fn the_libraries_answer_as_redis_does() {
    let sandbox = sandbox();
    let mut lines =
        include_str!("recorded.txt").lines().filter(|line| !line.is_empty() && !line.starts_with('#'));
    let mut wrong = Vec::new();
    while let (Some(body), Some(expected)) = (lines.next(), lines.next()) {
        let got = outcome(&sandbox, &format!("{SHOW}return show(pcall(function() {body} end))"));
        if got != expected.trim_start() {
            wrong.push(format!("{body}\n{expected}\n    {got}"));
        }
    }
    assert!(wrong.is_empty(), "each script, Redis' answer, and ours:\n{}", wrong.join("\n"));
}

//! Thins out log lines that repeat: the first few of a kind are shown, and then one summary a minute.
//!
//! Warnings and errors are of one kind if they differ only in their numbers. Other lines must be equal, because
//! their numbers, such as a table's epoch, are what they report. A kind is forgotten after a minute in which none of
//! its lines was hidden.

use crate::limits::{LOG_KINDS_MAX, LOG_REPEATS_MAX, LOG_REPEATS_WINDOW};
use log::Level;
use std::collections::BTreeMap;
use std::time::Instant;

/// The kinds of lines that were logged lately.
#[derive(Debug, Default)]
pub(super) struct Repeats {
    kinds: BTreeMap<String, Kind>,
}

#[derive(Debug)]
struct Kind {
    /// When the current counting window for this kind of line ends.
    until: Instant,
    shown: u32,
    /// The lines hidden in this window, and when the last of them came.
    hidden: Option<(Instant, Summary)>,
}

/// The last hidden line of a kind, and how many were hidden.
#[derive(PartialEq, Eq, Debug)]
pub(super) struct Summary {
    pub(super) level: Level,
    pub(super) target: String,
    pub(super) text: String,
    pub(super) count: u64,
}

impl Repeats {
    /// Whether to show a line. If not, it counts toward a summary.
    pub(super) fn admit(&mut self, now: Instant, level: Level, target: &str, text: String) -> bool {
        let is_trouble = level <= Level::Warn;
        let mut name = if is_trouble { text.replace(char::is_numeric, "") } else { text.clone() };
        if self.kinds.len() >= LOG_KINDS_MAX && !self.kinds.contains_key(&name) {
            if !is_trouble {
                return true;
            }
            // The table is full, so all further warnings and errors count as one kind.
            name.clear();
        }
        let new = || Kind { until: now + LOG_REPEATS_WINDOW, shown: 0, hidden: None };
        let kind = self.kinds.entry(name).or_insert_with(new);
        if kind.shown < LOG_REPEATS_MAX {
            kind.shown += 1;
            return true;
        }
        let count = kind.hidden.as_ref().map_or(0, |(_, summary)| summary.count) + 1;
        kind.hidden = Some((now, Summary { level, target: target.to_owned(), text, count }));
        false
    }

    /// Ends the windows that are over, and returns their summaries.
    pub(super) fn take_due(&mut self, now: Instant) -> Vec<Summary> {
        let mut due = Vec::new();
        self.kinds.retain(|_, kind| {
            if now < kind.until {
                return true;
            }
            kind.until = now + LOG_REPEATS_WINDOW;
            kind.hidden.take().map(|hidden| due.push(hidden)).is_some()
        });
        in_order(due)
    }

    /// The summaries of all windows, for the end of the process.
    pub(super) fn take_all(&mut self) -> Vec<Summary> {
        in_order(std::mem::take(&mut self.kinds).into_values().filter_map(|kind| kind.hidden).collect())
    }
}

fn in_order(mut hidden: Vec<(Instant, Summary)>) -> Vec<Summary> {
    hidden.sort_by_key(|(last, _)| *last);
    hidden.into_iter().map(|(_, summary)| summary).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shown(repeats: &mut Repeats, now: Instant, level: Level, text: impl Fn(u32) -> String) -> usize {
        (0..1000).filter(|&number| repeats.admit(now, level, "here", text(number))).count()
    }

    #[test]
    fn a_trouble_that_lasts_takes_a_line_a_minute_and_is_news_again_after_a_pause() {
        let (mut repeats, start) = (Repeats::default(), Instant::now());
        let minute = |count| start + LOG_REPEATS_WINDOW * count;
        let stall = |ms| format!("stood still for {ms} ms");
        assert_eq!(shown(&mut repeats, start, Level::Warn, stall), 10);
        assert!(repeats.admit(start, Level::Warn, "here", "another trouble".to_owned()));
        assert_eq!(repeats.take_due(start), []);
        let summary =
            |count| Summary { level: Level::Warn, target: "here".to_owned(), text: stall(999), count };
        assert_eq!(repeats.take_due(minute(1)), [summary(990)]);
        assert_eq!(shown(&mut repeats, minute(1), Level::Warn, stall), 0);
        assert_eq!(repeats.take_due(minute(2)), [summary(1000)]);
        assert_eq!(repeats.take_due(minute(3)), []);
        assert_eq!(shown(&mut repeats, minute(3), Level::Warn, stall), 10);
    }

    #[test]
    fn news_is_all_shown_and_the_memory_for_kinds_is_capped() {
        let (mut repeats, now) = (Repeats::default(), Instant::now());
        assert_eq!(shown(&mut repeats, now, Level::Info, |_| "connected".to_owned()), 10);
        for round in 0..3 {
            assert_eq!(shown(&mut repeats, now, Level::Info, |epoch| format!("table {round}.{epoch}")), 1000);
        }
        assert_eq!(shown(&mut repeats, now, Level::Warn, |length| "x".repeat(length as usize + 1)), 10);
        assert_eq!(repeats.kinds.len(), LOG_KINDS_MAX + 1);
    }
}

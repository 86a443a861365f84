//! Progress of a long command: a bar on a terminal that can redraw it, otherwise a periodic line.

use super::screen::{Screen, width};
use gtstore_server::console;
use std::time::{Duration, Instant};

const BAR_CELLS: usize = 30;
const REDRAW: Duration = Duration::from_millis(100);
const LINE: Duration = Duration::from_secs(5);

/// Progress on standard error.
#[derive(Debug)]
pub(crate) struct Progress {
    verb: &'static str,
    /// The unit of `done`.
    unit: &'static str,
    /// The final value of `at`, if known.
    total: Option<u64>,
    screen: Screen,
    started: Instant,
    drawn: Instant,
}

impl Progress {
    pub(crate) fn new(verb: &'static str, unit: &'static str, total: Option<u64>) -> Self {
        let now = Instant::now();
        let screen = Screen::stderr();
        Self { verb, unit, total: total.filter(|&total| total > 0), screen, started: now, drawn: now }
    }

    /// Redraws if due. `done` is the count to print and `at` the position within `total`.
    pub(crate) fn show(&mut self, done: u64, at: u64) {
        let share = self.total.map(|total| (at.min(total), total));
        self.draw(|this| line(this.screen, this.verb, (done, this.unit), share, this.started.elapsed()));
    }

    /// Like [`show`](Self::show), with the time so far and a text in place of the counts.
    pub(crate) fn say(&mut self, doing: &dyn std::fmt::Display) {
        self.draw(|this| {
            let room =
                this.screen.columns.filter(|_| this.screen.redraws).map_or(usize::MAX, |columns| columns - 1);
            format!("{} {:.0} s  {doing}", this.verb, this.seconds()).chars().take(room).collect()
        });
    }

    fn draw(&mut self, text: impl FnOnce(&Self) -> String) {
        let every = if self.screen.redraws { REDRAW } else { LINE };
        if self.drawn.elapsed() < every {
            return;
        }
        self.drawn = Instant::now();
        let text = text(self);
        let (before, after) = if self.screen.redraws { ("\r\x1b[K", "") } else { ("", "\n") };
        console::show(format_args!("{before}{text}{after}"));
    }

    /// Erases the bar. The caller prints the final count.
    pub(crate) fn clear(&self) {
        if self.screen.redraws {
            console::show("\r\x1b[K");
        }
    }

    /// Time taken so far.
    pub(crate) fn seconds(&self) -> f64 {
        self.started.elapsed().as_secs_f64().max(0.001)
    }

    /// Elapsed time and rate, for the final line.
    pub(crate) fn rate(&self, done: u64) -> String {
        let seconds = self.seconds();
        format!("{seconds:.1} s, {:.0} {}/s", done as f64 / seconds, self.unit)
    }
}

fn line(
    screen: Screen,
    verb: &str,
    (done, unit): (u64, &str),
    share: Option<(u64, u64)>,
    elapsed: Duration,
) -> String {
    let counts = format!("{done} {unit}  {:.0}/s", done as f64 / elapsed.as_secs_f64().max(0.001));
    let counts =
        share.map(|(at, total)| format!("{:>3} %  ", at * 100 / total)).unwrap_or_default() + &counts;
    let bare = format!("{verb} {counts}");
    // A line that reaches the last column wraps, and could not be drawn over.
    let Some(room) = screen.columns.filter(|_| screen.redraws).map(|columns| columns - 1) else {
        return bare;
    };
    match (share, room.saturating_sub(width(&bare) + "[] ".len()).min(BAR_CELLS)) {
        (Some((at, total)), cells @ 5..) => format!("{verb} [{}] {counts}", bar(screen, at, total, cells)),
        (Some(_) | None, _) => bare.chars().take(room).collect(),
    }
}

/// A bar of `cells` characters, filled in the ratio of `at` to `total`.
pub(crate) fn bar(screen: Screen, at: u64, total: u64, cells: usize) -> String {
    let full = at.saturating_mul(cells as u64).checked_div(total).unwrap_or(0);
    let full = usize::try_from(full).unwrap_or(cells).min(cells);
    let (filled, empty) = if screen.is_ascii { ("#", ".") } else { ("█", "·") };
    filled.repeat(full) + &empty.repeat(cells - full)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_bar_is_as_full_as_its_share() {
        assert_eq!(bar(Screen::default(), 1, 2, 4), "██··");
        assert_eq!(bar(Screen::default(), 0, 0, 2), "··");
        assert_eq!(bar(Screen::default(), 9, 3, 2), "██");
    }

    #[test]
    fn a_line_of_progress_fits_its_terminal() {
        let shown = |columns, term: &str| {
            let screen = Screen::terminal(columns, |name| (name == "TERM").then(|| term.to_owned()));
            line(screen, "importing", (50, "keys"), Some((1, 2)), Duration::from_secs(1))
        };
        assert_eq!(shown(44, "xterm"), "importing [#####.....]  50 %  50 keys  50/s");
        assert_eq!(shown(30, "xterm"), "importing  50 %  50 keys  50/");
        assert_eq!(shown(80, "dumb"), "importing  50 %  50 keys  50/s");
    }
}

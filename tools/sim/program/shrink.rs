//! Shrinks a failing seed by removing faults for as long as it still fails.

use super::Asked;
use getopts::Matches;
use gtstore_sim::{Fault, LeftOut, Report, Settings, run};
use std::collections::BTreeSet;
use std::time::{Duration, Instant};

/// Time limit for shrinking.
const PATIENCE: Duration = Duration::from_secs(60);

/// Parses `--without` and `--faults`.
pub(crate) fn left_out(matches: &Matches) -> Result<LeftOut, String> {
    let kinds = matches.opt_str("without").unwrap_or_default();
    let kinds = kinds.split(',').filter(|name| !name.is_empty()).map(kind).collect::<Result<_, _>>()?;
    let but = match matches.opt_str("faults") {
        None => None,
        Some(text) if text == "none" => Some(BTreeSet::new()),
        Some(text) => {
            let wrong = |_| format!("--faults takes numbers like 3,7,9, or none, not {text:?}");
            Some(text.split(',').map(str::parse).collect::<Result<_, _>>().map_err(wrong)?)
        }
    };
    Ok(LeftOut { kinds, but })
}

fn kind(name: &str) -> Result<Fault, String> {
    let known = || Fault::ALL.map(|fault| format!("{fault:?}"));
    let found = Fault::ALL.into_iter().find(|fault| format!("{fault:?}").eq_ignore_ascii_case(name));
    found.ok_or_else(|| format!("--without knows no fault {name:?}, but {}", known().join(", ")))
}

/// Formats the options that reproduce `left_out`.
pub(crate) fn options(left_out: &LeftOut) -> String {
    let mut text = String::new();
    if !left_out.kinds.is_empty() {
        let names: Vec<String> = left_out.kinds.iter().map(|fault| format!("{fault:?}")).collect();
        text = format!(" --without {}", names.join(","));
    }
    if let Some(but) = &left_out.but {
        let places: Vec<String> = but.iter().map(u64::to_string).collect();
        let places = if places.is_empty() { "none".to_owned() } else { places.join(",") };
        text = format!("{text} --faults {places}");
    }
    text
}

/// A search for the smallest list of faults with which a seed still fails.
struct Shrinking<'a> {
    asked: &'a Asked,
    until: Instant,
    /// The faults removed so far. `report` is the failing run without them.
    left_out: LeftOut,
    report: Report,
}

/// Removes kinds of fault, then single faults, while the seed still fails. Returns the removed faults and the last
/// failing run.
pub(crate) fn shrink(asked: &Asked, report: Report) -> (LeftOut, Report) {
    let left_out = asked.left_out.clone();
    let mut search = Shrinking { asked, until: Instant::now() + PATIENCE, left_out, report };
    let kinds: Vec<Fault> = search.report.faults.keys().copied().collect();
    for kind in kinds {
        let mut fewer = search.left_out.clone();
        fewer.kinds.insert(kind);
        search.fails_with(fewer);
    }
    let mut size = search.report.sequence.len();
    while size > 0 {
        search.leave_out_pieces(size);
        size /= 2;
    }
    (search.left_out, search.report)
}

impl Shrinking<'_> {
    /// Tries removing each group of `size` consecutive faults.
    fn leave_out_pieces(&mut self, size: usize) {
        // Work backwards, because later faults cannot affect earlier ones.
        let mut end = self.report.sequence.len();
        while end > 0 {
            let from = end.saturating_sub(size);
            let places = self.report.sequence.iter().map(|entry| entry.0).enumerate();
            let but = places.filter(|(at, _)| !(from..end).contains(at)).map(|(_, place)| place).collect();
            // `but` lists the faults that remain, so excluding whole kinds is no longer needed. Torn writes are the
            // exception, since they have no index by which to list them.
            let mut kinds = self.left_out.kinds.clone();
            kinds.retain(|&kind| kind == Fault::TornWrite);
            self.fails_with(LeftOut { kinds, but: Some(but) });
            // The shrunk run may have had fewer faults.
            end = from.min(self.report.sequence.len());
        }
    }

    /// Runs the seed without these faults, and keeps the result if it still fails.
    fn fails_with(&mut self, left_out: LeftOut) {
        if Instant::now() > self.until {
            return;
        }
        let settings =
            Settings { left_out: left_out.clone(), ..self.asked.settings(self.report.seed, false) };
        let report = run(settings);
        if !report.broken.is_empty() {
            (self.left_out, self.report) = (left_out, report);
        }
    }
}

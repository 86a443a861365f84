//! Turns the events that a mirror reports into lines on standard error, and into its metrics.

use super::metrics::Figures;
use crate::exit::warn;
use crate::limits::MIRROR_WARN_MS;
use gtstore_mirror::{Notice, Settings};
use gtstore_net::clock;
use gtstore_protocol::text::{counted, quoted};
use gtstore_protocol::types::{Instant, Key};
use gtstore_server::console::say;
use std::sync::atomic::Ordering::Relaxed;

pub(super) struct Voice<'a> {
    settings: &'a Settings,
    figures: &'a Figures,
    is_quiet: bool,
    /// When the last reason for waiting was printed, and that reason. `None` once the mirror has continued.
    waits: Option<(Instant, String)>,
    /// The earliest time for the next warning about repaired keys.
    repairs_at: Instant,
    /// The text of the last `Notice::Warning`, so that it is not printed twice in a row.
    warning: String,
}

impl<'a> Voice<'a> {
    pub(super) fn new(settings: &'a Settings, figures: &'a Figures, is_quiet: bool) -> Self {
        Self { settings, figures, is_quiet, waits: None, repairs_at: Instant(0), warning: String::new() }
    }

    pub(super) fn tell(&mut self, notice: Notice) {
        let (figures, Settings { source, copy, .. }) = (self.figures, self.settings);
        match notice {
            Notice::TurnBegins => {
                figures.is_active.store(true, Relaxed);
                self.note(format_args!("mirroring {source} to the target's {copy}"));
            }
            Notice::TurnEnds => figures.is_active.store(false, Relaxed),
            Notice::Waits(why) => self.report(why),
            Notice::GoesOn => self.waits.take().iter().for_each(|_| say("note: the mirror goes on")),
            Notice::Warning(text) => {
                if text != std::mem::replace(&mut self.warning, text.clone()) {
                    warn(text);
                }
            }
            Notice::CopiesAll => {
                figures.resets.fetch_add(1, Relaxed);
                self.note("copying all keys");
            }
            Notice::CaughtUp => {
                self.note(format_args!("caught up, after {}", counted(figures.keys.load(Relaxed), "key")));
            }
            Notice::Copied(keys) => _ = figures.keys.fetch_add(keys, Relaxed),
            Notice::DeletedStrays(0) => {}
            Notice::DeletedStrays(keys) => {
                figures.keys.fetch_add(keys, Relaxed);
                warn(format_args!("deleted {} that the source lacks", counted(keys, "key")));
            }
            Notice::Repaired(keys) => self.report_repairs(&keys),
            Notice::CompleteUntil(Some(until)) => figures.complete(until),
            Notice::CompleteUntil(None) => figures.forget_lag(),
        }
    }

    /// Warns that the mirror waits, if the reason is new and the last such warning is at least `MIRROR_WARN_MS` old.
    fn report(&mut self, why: String) {
        let now = clock::mono();
        if self.waits.as_ref().is_none_or(|(at, last)| *last != why && now >= at.after_ms(MIRROR_WARN_MS)) {
            warn(format_args!("the mirror waits: {why}"));
            self.waits = Some((now, why));
        }
    }

    fn report_repairs(&mut self, keys: &[Key]) {
        let total = self.figures.repairs.fetch_add(keys.len() as u64, Relaxed) + keys.len() as u64;
        if let Some(key) = keys.first().filter(|_| clock::mono() >= self.repairs_at) {
            self.repairs_at = clock::mono().after_ms(MIRROR_WARN_MS);
            warn(format_args!(
                "somebody else has changed {} in the copy, and the mirror has undone that ({} so far). Before clients \
                 write there, run 'gtstore mirror promote'",
                quoted(key),
                counted(total, "key")
            ));
        }
    }

    fn note(&self, text: impl std::fmt::Display) {
        if !self.is_quiet {
            say(text);
        }
    }
}

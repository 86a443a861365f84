//! Reads the file of `--config` again at each SIGHUP, on a thread: the loop waits for no file and no resolver.
//!
//! A reload is all or nothing. The loop gets new settings only if a restart would accept the file too.

use super::row::Value;
use super::{Configured, Values, table};
use crate::logging;
use gtstore_net::sockets::Net;
use gtstore_net::whole_file;
use signal_hook::consts::SIGHUP;
use signal_hook::iterator::Signals;
use std::sync::mpsc::{Receiver, channel};
use std::sync::{Arc, Mutex, PoisonError};

/// The running server's settings as text.
static IN_FORCE: Mutex<String> = Mutex::new(String::new());

/// The event loop's handle to the thread that reloads the settings.
pub(crate) struct Reloads<S> {
    /// The channel of reloaded settings; `None` without `--config`.
    fresh: Option<Receiver<S>>,
    waker: Arc<Mutex<Option<Arc<mio::Waker>>>>,
}

/// The outcome of a reload.
pub(super) struct Reloaded<S> {
    pub(super) settings: S,
    /// Each change that takes effect, in words.
    pub(super) changed: Vec<String>,
    /// The settings that have changed in the file, but take effect only after a restart.
    pub(super) waiting: Vec<&'static str>,
}

impl<S: Configured> Reloads<S> {
    /// Starts the thread that handles SIGHUP, if there is a `--config` file. A reload during startup is kept for the
    /// event loop's first turn.
    pub(crate) fn start(mut running: Values) -> Result<Self, String> {
        publish(&running);
        let waker = Arc::<Mutex<Option<Arc<mio::Waker>>>>::default();
        let Some(file) = running.text(&table::CONFIG) else { return Ok(Self { fresh: None, waker }) };
        let failed = |error| format!("cannot start the thread that reloads {file}: {error}");
        let mut signals = Signals::new([SIGHUP]).map_err(failed)?;
        let ((sender, fresh), to_wake, name) = (channel(), Arc::clone(&waker), file.clone());
        let work = move || {
            for _ in signals.forever() {
                match reload::<S>(&mut running) {
                    Ok(Reloaded { settings, changed, waiting }) => {
                        publish(&running);
                        // A failed send is ignored: it only means that the event loop has exited.
                        let _ = sender.send(settings);
                        let waker = to_wake.lock().unwrap_or_else(PoisonError::into_inner).clone();
                        let _ = waker.map(|waker| waker.wake());
                        logging::set_level(running.text(&table::LOG_LEVEL).as_deref());
                        tell(&name, &changed, &waiting);
                    }
                    Err(why) => log::error!("the settings are not reloaded, and stay as they were: {why}"),
                }
            }
        };
        std::thread::Builder::new().name("reload".to_owned()).spawn(work).map_err(failed)?;
        Ok(Self { fresh: Some(fresh), waker })
    }

    /// From now on a reload wakes this poll.
    pub(crate) fn wake(&self, net: &Net) {
        *self.waker.lock().unwrap_or_else(PoisonError::into_inner) = Some(net.waker());
        if self.takes_sighup() {
            // Wake the loop once now, because a reload may have happened during startup.
            let _ = net.waker().wake();
        }
    }

    /// Whether SIGHUP reloads. Otherwise it stops the server.
    pub(crate) fn takes_sighup(&self) -> bool {
        self.fresh.is_some()
    }

    /// The latest settings, if a reload has happened since the last call. Only reloadable settings differ from those at
    /// startup.
    pub(crate) fn take(&self) -> Option<S> {
        self.fresh.as_ref()?.try_iter().last()
    }
}

/// The settings in force, in the form of `--print-config` and so without secrets.
pub(crate) fn in_force() -> String {
    IN_FORCE.lock().unwrap_or_else(PoisonError::into_inner).clone()
}

fn publish(running: &Values) {
    let text = running.to_toml(&[]);
    *IN_FORCE.lock().unwrap_or_else(PoisonError::into_inner) = text;
}

/// Brings the reloadable settings of `running` up to date. On an error it is unchanged.
pub(super) fn reload<S: Configured>(running: &mut Values) -> Result<Reloaded<S>, String> {
    // Read only a regular file. A pipe was emptied at startup, and opening it again could block.
    let wanted = running.with_file(whole_file::read)?;
    S::of(&wanted)?;
    let (mut next, mut changed, mut waiting) = (running.clone(), Vec::new(), Vec::new());
    for setting in S::SERVER.settings().filter(|setting| wanted.value(setting) != running.value(setting)) {
        if setting.reloads {
            next.take(setting, &wanted);
            let value = wanted.value(setting).as_ref().map_or("its default".to_owned(), Value::to_toml);
            changed.push(format!("{} is now {value}", setting.name));
        } else {
            waiting.push(setting.name);
        }
    }
    let settings = S::of(&next)?;
    *running = next;
    Ok(Reloaded { settings, changed, waiting })
}

fn tell(file: &str, changed: &[String], waiting: &[&str]) {
    let changed = if changed.is_empty() { "nothing changes now".to_owned() } else { changed.join("; ") };
    log::info!("has reloaded {file}: {changed}");
    if !waiting.is_empty() {
        log::warn!("these changes in {file} need a restart: {}", waiting.join(", "));
    }
}

//! Stop signals: SIGTERM, SIGINT and SIGHUP.
//!
//! SIGHUP means that the terminal has closed, unless the server has a file of settings to reload. A stop signal that
//! was ignored at the start stays ignored: SIGHUP under `nohup`, SIGINT behind `&` in a script.

use super::process;
use gtstore_net::sockets::Net;
use signal_hook::consts::{SIGHUP, SIGINT, SIGTERM};
use signal_hook::flag;
use signal_hook_mio::v1_0::Signals;
use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};

const STOP_SIGNALS: [i32; 3] = [SIGTERM, SIGINT, SIGHUP];
/// Exit code after a second signal, as a shell reports an interrupt.
const ENDED_AT_ONCE: i32 = 130;

/// Set by the first signal and never cleared.
static HAS_COME: OnceLock<Arc<AtomicBool>> = OnceLock::new();

/// Wakes the loop at the first signal. A second one ends the process at once, even if the loop
/// is stalled, unless it is SIGHUP: when a terminal closes, the shell and the system may both send one.
pub(crate) struct StopSignals {
    signals: Signals,
    has_told: bool,
    /// A signal arrived before installation, while a storage node was restarting in-process.
    came_before: bool,
}

impl StopSignals {
    /// Installs handlers that wake `net`'s poll. Wakes it immediately if a signal has already arrived.
    pub(crate) fn install(net: &mut Net, sighup_reloads: bool) -> io::Result<Self> {
        let mut stop_signals = process::heeded(&STOP_SIGNALS);
        stop_signals.retain(|&signal| signal != SIGHUP || !sighup_reloads);
        let has_come = match HAS_COME.get() {
            Some(flag) => flag,
            None => {
                let flag = watch_for_second(&stop_signals)?;
                HAS_COME.get_or_init(|| flag)
            }
        };
        let mut signals = Signals::new(&stop_signals)?;
        net.watch(&mut signals)?;
        process::take_over(&stop_signals);
        let came_before = has_come.load(Ordering::SeqCst);
        if came_before {
            net.waker().wake()?;
        }
        Ok(Self { signals, has_told: false, came_before })
    }

    /// Whether a signal has arrived since the last call. SIGHUP counts only as the first signal.
    pub(crate) fn take(&mut self) -> bool {
        let has_told = self.has_told;
        let is_told = self.signals.pending().any(|signal| signal != SIGHUP || !has_told)
            || std::mem::take(&mut self.came_before);
        self.has_told |= is_told;
        is_told
    }
}

/// Makes a second signal exit immediately. Returns the flag that the first one sets.
fn watch_for_second(stop_signals: &[i32]) -> io::Result<Arc<AtomicBool>> {
    let has_come = Arc::new(AtomicBool::new(false));
    for &signal in stop_signals {
        // Order matters: the first signal must test the flag before setting it.
        if signal != SIGHUP {
            flag::register_conditional_shutdown(signal, ENDED_AT_ONCE, Arc::clone(&has_come))?;
        }
        flag::register(signal, Arc::clone(&has_come))?;
    }
    Ok(has_come)
}

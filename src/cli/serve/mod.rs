//! `gtstore serve`: a manager and a node as one machine of a secure cluster. `docs/design/serve.md` has the reasons.
//!
//! The main thread supervises the two servers. A second thread brings the machine into its cluster and prints what
//! applications need. All that a restart needs is in the servers' directories and in the file `logins`.
//!
//! | module | owns |
//! |---|---|
//! | `place` | which of the peers this machine is |
//! | `machine` | its ports, its directory and certificates, and the servers' command lines |
//! | `supervisor` | starting, restarting and stopping the two processes |
//! | `survey` | what the peers say of themselves, and whether a cluster may be founded |
//! | `bring_up` | the steps from a started machine to a ready one |
//! | `wait` | what it waits for meanwhile, and when that is told |
//! | `logins` | the password, the token and the mode that the settings ask for |
//! | `last_start` | which of those are new since the machine's last start |
//! | `banner` | the text that is printed when the machine is ready |

mod banner;
mod bring_up;
mod last_start;
mod logins;
mod machine;
mod place;
mod supervisor;
mod survey;
mod wait;

pub(crate) use supervisor::stop_when_orphaned;

use crate::exit::{Exit, Failure};
use gtstore_server::certs::ClusterKey;
use gtstore_server::console::{self, say};
use gtstore_server::logging;
use gtstore_server::settings::{ServeSettings, Server, stray_variables};
use logins::Logins;
use machine::Machine;
use std::os::unix::fs::PermissionsExt;
use std::process::ExitCode;
use std::sync::Arc;
use supervisor::{Ending, Supervisor};

const NAME: &str = Server::Serve.name();

/// The arguments after `serve`, if the command line runs that command and does not ask for its help.
pub(crate) fn arguments(args: &[String]) -> Option<&[String]> {
    let (first, rest) = args.split_first()?;
    (first == "serve" && !rest.iter().any(|arg| arg == "--help" || arg == "-h")).then_some(rest)
}

/// Runs the machine until it is told to stop.
pub(crate) fn main(args: &[String]) -> ExitCode {
    let (machine, logins) = match ServeSettings::read(args).map(check) {
        Ok(Ok(checked)) => checked,
        Ok(Err(failure)) => {
            say(format_args!("{NAME}: {failure}"));
            return failure.exit.into();
        }
        Err(code) => return code,
    };
    if machine.settings.prints_config {
        let text = machine.settings.to_toml(&machine.place.host, machine.listen, machine.redis);
        // A closed pipe is not an error.
        let _ = console::write_all(std::io::stdout(), text.as_bytes());
        return ExitCode::SUCCESS;
    }
    let ending = logging::start(machine.settings.log_level().as_deref()).and_then(|()| run(machine, logins));
    let is_cut_short = ending == Ok(Ending::Killed);
    let code = logging::exit(NAME, ending.map(drop));
    if is_cut_short { Exit::Interrupted.into() } else { code }
}

/// Reads the secrets and checks all settings, without writing anything.
fn check(settings: ServeSettings) -> Result<(Machine, Logins), Failure> {
    for warning in stray_variables(Some(Server::Serve)) {
        say(format_args!("warning: {warning}"));
    }
    let wrong = |why| Failure::new(Exit::Usage, why);
    let key = ClusterKey::read(&settings.cluster_key).map_err(wrong)?;
    if settings.cluster_key.metadata().is_ok_and(|it| it.is_file() && it.permissions().mode() & 0o004 != 0) {
        let file = settings.cluster_key.display();
        say(format_args!("warning: every user of this machine may read {file}; run 'chmod o-r' on it"));
    }
    let logins = Logins::read(&settings).map_err(wrong)?;
    Ok((Machine::new(settings, key)?, logins))
}

fn run(machine: Machine, logins: Logins) -> Result<Ending, String> {
    let _lock = machine.open()?;
    let machine = Arc::new(machine);
    let supervisor = Supervisor::new(Arc::clone(&machine))?;
    bring_up::start(machine, logins, supervisor.handle())?;
    Ok(supervisor.run())
}

//! Reads all keys of a source into temporary files: from each master a snapshot, or what SCAN lists. It waits out what
//! passes, and begins again if the masters change meanwhile.

use super::Live;
use super::connection::Connection;
use super::contents::{Contents, Form, Piece};
use super::link::{self, Received};
use super::lookout::doubt_between;
use super::origin::{Layout, Master, Origin};
use super::patience::{Patience, at, is_final, lasting};
use super::scan::Scan;
use super::source::unless_interrupted;
use super::watch;
use crate::interrupt;
use crate::limits::{SNAPSHOT_ATTEMPTS_MAX, SOURCE_PATIENCE, SOURCE_RETRY_AFTER};
use crate::progress::Progress;
use crate::spool::Spool;
use gtstore_protocol::text::printable;
use gtstore_server::console::say;
use std::io::{self, ErrorKind, Write};

/// One attempt to read the masters of a layout.
pub(super) struct Reading<'a> {
    pub(super) asked: &'a Live,
    pub(super) origin: &'a mut Origin,
    pub(super) layout: &'a Layout,
}

/// Why a master was not read.
pub(super) enum Halt {
    /// A failover or a migration has changed the layout.
    Moved,
    /// The master does not let itself be read in this way.
    Refused(io::Error),
    Failed(io::Error),
}

impl From<io::Error> for Halt {
    fn from(error: io::Error) -> Self {
        Halt::Failed(error)
    }
}

/// Reads the source, and leaves in `layout` the masters that were read, as they were before. `unsupported` says why its
/// snapshots cannot be read, if that is known.
pub(super) fn read(
    asked: &Live,
    origin: &mut Origin,
    layout: &mut Layout,
    unsupported: Option<&io::Error>,
) -> io::Result<Contents> {
    for _ in 0..SNAPSHOT_ATTEMPTS_MAX {
        let mut reading = Reading { asked, origin, layout };
        let pieces: Result<Vec<_>, _> =
            layout.masters.iter().map(|master| reading.piece(master, unsupported)).collect();
        let contents = match pieces {
            // A lone snapshot is of one moment, whatever has happened since.
            Ok(pieces) if layout.mark.is_empty() && pieces[0].form == Form::Snapshot => {
                return Ok(Contents { pieces });
            }
            Ok(pieces) => Some(Contents { pieces }),
            Err(Halt::Moved) => None,
            Err(Halt::Refused(error) | Halt::Failed(error)) => return Err(error),
        };
        let now = locate(origin)?;
        for (before, after) in pairs(layout, &now) {
            watch::check_same(&before.info, &after.info)
                .map_err(|error| at(&before.dialer.address, &error))?;
        }
        if let Some(contents) = contents.filter(|_| now.mark == layout.mark) {
            return Ok(contents);
        }
        say("gtstore: the source has had a failover, or has migrated slots. Reading it anew");
        *layout = now;
    }
    Err(lasting("its masters or their slots keep changing; repeat the import when that has ended"))
}

/// What has changed since `layout` was found, so that contents which are not of one moment may lack something.
pub(super) fn change_since(origin: &mut Origin, layout: &Layout) -> io::Result<Option<String>> {
    let now = locate(origin)?;
    let change = |(before, after): (&Master, &Master)| {
        match watch::change(&before.info, &after.info) {
            Some(change) => Some(format!("{} {change} during the import", before.dialer.address)),
            // Sentinels and the nodes of a Redis Cluster tell of a failover, but a lone master does not know of it.
            None if layout.mark.is_empty() => {
                doubt_between(&before.dialer, &before.info, &after.info).map(|doubt| doubt.to_string())
            }
            None => None,
        }
    };
    let moved = "the source has had a failover or a migration during the import";
    Ok(pairs(layout, &now).find_map(change).or((now.mark != layout.mark).then(|| moved.to_owned())))
}

/// A master whose writes [`change_since`] cannot see.
pub(super) fn unwatched(layout: &Layout) -> Option<&Master> {
    layout.masters.iter().find(|master| !watch::shows_writes(&master.info))
}

fn locate(origin: &mut Origin) -> io::Result<Layout> {
    let mut patience = Patience::new(SOURCE_PATIENCE);
    loop {
        match origin.locate() {
            Ok(layout) => return Ok(layout),
            Err(error) => patience.bear(error)?,
        }
    }
}

/// The masters that both layouts have.
fn pairs<'a>(before: &'a Layout, after: &'a Layout) -> impl Iterator<Item = (&'a Master, &'a Master)> {
    let later = |master: &Master| after.masters.iter().find(|it| it.dialer.address == master.dialer.address);
    before.masters.iter().filter_map(move |master| Some((master, later(master)?)))
}

impl Reading<'_> {
    /// Receives a snapshot. With `--follow`, the commands behind it arrive on the connection.
    pub(super) fn snapshot(&mut self, master: &Master) -> Result<(Received, Connection), Halt> {
        let (mut patience, mut attempt) = (Patience::new(SOURCE_PATIENCE), 1);
        loop {
            let mut connection = match master.dialer.dial(&mut unless_interrupted) {
                Ok(connection) => connection,
                Err(error) => {
                    self.bear(&mut patience, master, error)?;
                    continue;
                }
            };
            if attempt > 1 {
                // A source that has restarted meanwhile may send a snapshot without its keys.
                self.check_same(master)?;
            }
            let mut progress = Progress::new("receiving", "bytes", None);
            let mut show = |bytes| {
                if !self.asked.is_quiet {
                    progress.show(bytes, 0);
                }
            };
            let received =
                link::receive(&mut connection, self.asked.follows, &mut unless_interrupted, &mut show);
            progress.clear();
            let error = match received {
                Ok(received) => return Ok((received, connection)),
                Err(error) => error,
            };
            match error.kind() {
                kind if kind == ErrorKind::StorageFull || interrupt::is_raised() => return Err(error.into()),
                // The source has not forked, so this attempt was cheap.
                ErrorKind::ResourceBusy => self.bear(&mut patience, master, error)?,
                _ if is_final(&error) || attempt == SNAPSHOT_ATTEMPTS_MAX => {
                    return Err(Halt::Refused(error));
                }
                _ => {
                    say(format_args!("gtstore: the snapshot has not arrived: {error}; asking for it again"));
                    interrupt::sleep(SOURCE_RETRY_AFTER * attempt).map_err(|_| error)?;
                    (patience, attempt) = (Patience::new(SOURCE_PATIENCE), attempt + 1);
                }
            }
        }
    }

    /// Reads a master by a snapshot, or else by SCAN. One that is older than Redis 7.0 is scanned first, which spares
    /// it the fork. If it is written meanwhile or refuses SCAN, it is asked for a snapshot after all.
    fn piece(&mut self, master: &Master, unsupported: Option<&io::Error>) -> Result<Piece, Halt> {
        if let Some(error) = unsupported {
            return self.scan(master, &format!("gives a snapshot that cannot be read ({error})"), false);
        }
        if master.info.is_old() {
            match self.scan(master, "is older than Redis 7.0", true) {
                Err(Halt::Refused(error)) => Self::tell(master, &format!("cannot be scanned: {error}")),
                scanned => return scanned,
            }
            self.check_same(master)?;
        }
        match self.snapshot(master) {
            Ok((Received { file, .. }, _)) => Ok(Piece::snapshot(file, master.slots.clone())),
            Err(Halt::Refused(error)) => self.scan(master, &format!("gives no snapshot ({error})"), false),
            Err(halt) => Err(halt),
        }
    }

    /// Scans a master for this `reason`. With `needs_stillness` it gives up as soon as the master is written, or a
    /// key cannot be read.
    fn scan(&mut self, master: &Master, reason: &str, needs_stillness: bool) -> Result<Piece, Halt> {
        let unseen =
            if watch::shows_writes(&master.info) { "" } else { ", which its INFO does not let one check" };
        Self::tell(
            master,
            &format!("{reason}, so it is copied by SCAN. Its writers must stand still{unseen}"),
        );
        let refused = |error| Halt::Refused(self.placed(master, error));
        let (mut scan, mut spool) = (Scan::new(master, self.asked.database).map_err(refused)?, Spool::new()?);
        let (mut progress, mut patience) = (Progress::new("scanning", "keys", None), None);
        loop {
            match scan.step() {
                Ok(_) if needs_stillness && scan.has_changed => {
                    progress.clear();
                    return Err(Halt::Refused(lasting("it is being written. Asking for a snapshot instead")));
                }
                Ok(_) if needs_stillness && let Some(news) = &scan.news => {
                    progress.clear();
                    return Err(Halt::Refused(lasting(format!("it {news}"))));
                }
                Ok(Some(records)) => {
                    spool.write_all(&records)?;
                    patience = None;
                }
                Ok(None) => break,
                Err(error) => {
                    progress.clear();
                    if is_final(&error) {
                        return Err(Halt::Refused(self.placed(master, error)));
                    }
                    self.bear(patience.get_or_insert_with(|| Patience::new(SOURCE_PATIENCE)), master, error)?;
                }
            }
            if let Some(news) = scan.news.take() {
                progress.clear();
                Self::tell(master, &news);
            }
            if !self.asked.is_quiet {
                progress.show(scan.keys, 0);
            }
        }
        progress.clear();
        Ok(Piece {
            file: spool.reader()?,
            form: Form::Scanned { was_changed: scan.has_changed },
            slots: master.slots.clone(),
            unseen: scan.into_unseen(),
        })
    }

    /// Pauses after an error of a master, unless another master has taken its keys.
    fn bear(&mut self, patience: &mut Patience, master: &Master, error: io::Error) -> Result<(), Halt> {
        patience.bear(self.placed(master, error))?;
        self.check_same(master)
    }

    /// Fails if the layout has changed, or the master has restarted. If nobody answers, the next attempt shows that.
    fn check_same(&mut self, master: &Master) -> Result<(), Halt> {
        let Ok(now) = self.origin.locate() else { return Ok(()) };
        if now.mark != self.layout.mark {
            return Err(Halt::Moved);
        }
        let same = now.masters.iter().find(|it| it.dialer.address == master.dialer.address);
        let checked = same.map_or(Ok(()), |now| watch::check_same(&master.info, &now.info));
        checked.map_err(|error| self.placed(master, error).into())
    }

    /// Adds the master's address to its error, unless the URL names it.
    fn placed(&self, master: &Master, error: io::Error) -> io::Error {
        if self.layout.mark.is_empty() { error } else { at(&master.dialer.address, &error) }
    }

    fn tell(master: &Master, news: &str) {
        say(format_args!("gtstore: {} {}", master.dialer.address, printable(news.as_bytes())));
    }
}

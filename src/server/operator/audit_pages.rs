//! Reads the audit's files page by page, on a thread, while they are appended to and rotated.

use super::audit_search;
use crate::audit;
use crate::limits::AUDIT_READS_MAX;
use gtstore_access::search::{Found, Search, time_of};
use gtstore_protocol::text::utc;
use gtstore_protocol::types::{ConnId, RequestId, WallMs};
use gtstore_protocol::wire::operator::{AUDIT_PAGE_BYTES_MAX, AuditCursor, AuditPage, Trail};
use std::fs::File;
use std::hash::{DefaultHasher, Hasher};
use std::io::{self, BufRead, BufReader, ErrorKind, Read, Seek, SeekFrom};
use std::path::Path;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, SyncSender, channel, sync_channel};

type Requester = (ConnId, RequestId);
/// The trail, the time of the oldest line that is wanted, and the end of the previous page.
type Query = (Trail, WallMs, Option<AuditCursor>);

pub(super) enum Job {
    Page(Query),
    Search(Search),
}

/// The outcome of the [`Job`] of the same name.
pub(super) enum Done {
    Page(io::Result<AuditPage>),
    Search(io::Result<Found>),
}

/// The event loop's handle to the thread that reads the audit.
pub(crate) struct AuditReader {
    queries: SyncSender<(Requester, Job)>,
    pages: Receiver<(Requester, Done)>,
}

impl AuditReader {
    /// Starts the thread, if the process keeps an audit.
    pub(crate) fn start(waker: Arc<mio::Waker>) -> Result<Option<Self>, String> {
        let Some(folder) = audit::folder() else { return Ok(None) };
        let ((queries, asked), (done, pages)) = (sync_channel(AUDIT_READS_MAX), channel());
        let work = move || {
            for (requester, job) in asked {
                let outcome = match job {
                    Job::Page(query) => Done::Page(read_page(folder, query)),
                    Job::Search(search) => Done::Search(audit_search::find(folder, &search)),
                };
                // A failed send is ignored: it only means that the event loop has exited.
                let _ = done.send((requester, outcome));
                let _ = waker.wake();
            }
        };
        let thread = std::thread::Builder::new().name("audit-reader".to_owned());
        thread
            .spawn(work)
            .map_err(|error| format!("cannot start the thread that reads the audit: {error}"))?;
        Ok(Some(Self { queries, pages }))
    }

    /// Queues a job. Returns false if the queue is full.
    pub(super) fn begin(&self, requester: Requester, job: Job) -> bool {
        self.queries.try_send((requester, job)).is_ok()
    }

    pub(super) fn finished(&self) -> Option<(Requester, Done)> {
        self.pages.try_recv().ok()
    }
}

fn read_page(folder: &Path, (trail, since, after): Query) -> io::Result<AuditPage> {
    let files = open_trail(folder, trail)?;
    let resumed = after.and_then(|after| files.iter().position(|(id, _)| *id == after.file));
    let (has_gap, since) = (after.is_some() && resumed.is_none(), utc(since.0));
    let (mut lines, mut line) = (Vec::new(), Vec::new());
    for (file, mut reader) in files.into_iter().skip(resumed.unwrap_or(0)) {
        let mut offset = after.filter(|after| after.file == file).map_or(0, |after| after.offset);
        reader.seek(SeekFrom::Start(offset))?;
        while read_line(&mut reader, &mut line)? {
            if time_of(&line).is_none_or(|time| *time >= *since) {
                if lines.len() + line.len() > AUDIT_PAGE_BYTES_MAX {
                    return Ok(AuditPage {
                        lines: lines.into(),
                        next: Some(AuditCursor { file, offset }),
                        has_gap,
                    });
                }
                lines.extend_from_slice(&line);
            }
            offset += line.len() as u64;
        }
    }
    Ok(AuditPage { lines: lines.into(), next: None, has_gap })
}

/// The files of a trail, the older one first.
pub(super) fn open_trail(folder: &Path, trail: Trail) -> io::Result<Vec<(u64, BufReader<File>)>> {
    // Open the current file first. A rotation between the two opens then shows one file twice, but hides none.
    let (current, older) = audit::paths(folder, trail);
    let (current, older) = (open(&current)?, open(&older)?);
    let mut files: Vec<_> = older.into_iter().chain(current).collect();
    files.dedup_by_key(|(id, _)| *id);
    Ok(files)
}

/// Opens a non-empty audit file, and identifies it by the hash of its first line. Names and inode numbers would not do,
/// because rotation changes the former and reuses the latter.
fn open(path: &Path) -> io::Result<Option<(u64, BufReader<File>)>> {
    let mut reader = match File::open(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
        opened => BufReader::new(opened?),
    };
    let (mut first, mut hasher) = (Vec::new(), DefaultHasher::new());
    let has_line = read_line(&mut reader, &mut first)?;
    hasher.write(&first);
    Ok(has_line.then(|| (hasher.finish(), reader)))
}

/// Reads a line, or a page's worth of a damaged file. Returns false at the end, where a line may be half written.
pub(super) fn read_line(reader: &mut impl BufRead, line: &mut Vec<u8>) -> io::Result<bool> {
    line.clear();
    reader.take(AUDIT_PAGE_BYTES_MAX as u64).read_until(b'\n', line)?;
    Ok(line.ends_with(b"\n") || line.len() == AUDIT_PAGE_BYTES_MAX)
}

#[cfg(test)]
mod tests {
    use super::*;
    use gtstore_access::audit::Entry;
    use std::fs;
    use std::ops::Range;

    fn lines(times: Range<u64>) -> String {
        times.map(|ms| Entry::accessed("get").line(WallMs(ms))).collect()
    }

    #[test]
    fn pages_have_each_line_once_across_a_rotation_and_tell_of_a_file_that_is_gone() {
        let folder = tempfile::tempdir().unwrap();
        let (current, older) = audit::paths(folder.path(), Trail::Keys);
        let read = |after| read_page(folder.path(), (Trail::Keys, WallMs(7), after)).unwrap();
        fs::write(&current, lines(0..1000)).unwrap();
        let first = read(None);
        fs::rename(&current, &older).unwrap();
        fs::write(&current, lines(1000..2000) + "{\"time\":\"half a li").unwrap();
        let pages: Vec<_> = std::iter::successors(Some(first), |page| Some(read(Some(page.next?)))).collect();
        assert!(pages.len() > 2 && pages.iter().all(|page| !page.has_gap));
        assert!(pages.iter().flat_map(|page| page.lines.clone()).eq(lines(7..2000).bytes()));
        fs::rename(&current, &older).unwrap();
        let late = read(pages[0].next);
        assert!(late.has_gap && late.lines.starts_with(lines(1000..1001).as_bytes()));
    }
}

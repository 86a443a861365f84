//! Deletes the *strays* after a full copy: the keys that the copy has and the source does not.
//!
//! A key that the source has lost looks like one that a client has deleted. So where the source can lose keys without
//! a record of it, the strays are counted first, and the mirror ends rather than delete most of the copy.

use super::{Change, Copier, Mode, read_source};
use crate::clusters::{Notice, Side};
use crate::ends::{Ends, fatal};
use crate::limits::{SOURCE_GETS_MAX, SUSPICIOUS_STRAYS_MIN};
use crate::{Error, may_pass};
use gtstore_protocol::mutant::Mutant;

/// The result of one pass over the keys of the copy.
#[derive(Default)]
struct Count {
    keys: u64,
    strays: u64,
    /// False if the pass has stopped early, because the source lacks more keys of the copy than the pass allows.
    is_complete: bool,
}

impl Copier {
    /// Before a full copy changes anything, fails if the source seems to have lost most keys of the copy.
    pub(crate) fn check_for_loss(&mut self, ends: &mut Ends<'_>) -> Result<(), Error> {
        if !ends.may_source_have_lost_keys() {
            return Ok(());
        }
        let Count { keys, strays, .. } = visit_strays(ends, u64::MAX, |_, _| Ok(()))?;
        let is_most = strays > keys / 2 && !ends.settings.planted.is(Mutant::DeleteMostOfCopy);
        // Reading the source may have shown that it was flushed, which explains the keys that it lacks.
        if strays >= SUSPICIOUS_STRAYS_MIN && is_most && ends.may_source_have_lost_keys() {
            let what = format!("lacks {strays} of the copy's {keys} keys, and may have lost them");
            return Err(ends.keep_copy(&what));
        }
        self.counted_strays = strays;
        Ok(())
    }

    /// Deletes the keys of the copy that the source lacks, and returns their number. The source may lose data while
    /// this runs. So if a pass finds more such keys than `check_for_loss` has counted, plus a margin, it stops and that
    /// check is repeated. The margin doubles each time, so that steady deletes at the source cannot keep this from
    /// finishing.
    pub(crate) fn delete_strays(&mut self, ends: &mut Ends<'_>) -> Result<u64, Error> {
        let (mut deleted, mut margin) = (0, SUSPICIOUS_STRAYS_MIN);
        loop {
            let counted = std::mem::take(&mut self.counted_strays);
            let allowed = if ends.may_source_have_lost_keys() { counted + margin } else { u64::MAX };
            let pass = visit_strays(ends, allowed, |ends, strays| {
                deleted += strays.len() as u64;
                self.copy(ends, strays, Mode::Changed).map(drop)
            })?;
            if pass.is_complete {
                ends.clusters.tell(Notice::DeletedStrays(deleted));
                return Ok(deleted);
            }
            self.check_for_loss(ends)?;
            margin *= 2;
        }
    }
}

/// Lists the copy and looks each key up at the source, so that no set of all keys has to be kept in memory.
fn visit_strays(
    ends: &mut Ends<'_>,
    strays_max: u64,
    mut visit: impl FnMut(&mut Ends<'_>, Vec<Change>) -> Result<(), Error>,
) -> Result<Count, Error> {
    let (mut begins, mut count) = (true, Count::default());
    loop {
        ends.keep_turn()?;
        let page = ends.clusters.list_copy(std::mem::take(&mut begins));
        ends.restart_silence();
        let keys = match page {
            Ok(Some(keys)) => keys,
            Ok(None) => return Ok(Count { is_complete: true, ..count }),
            Err(error) if may_pass(&error) => {
                ends.wait_for(Side::Target, &error.text)?;
                (begins, count) = (true, Count::default());
                continue;
            }
            Err(error) => return Err(fatal(Side::Target, error)),
        };
        let mut strays = Vec::new();
        for keys in keys.chunks(SOURCE_GETS_MAX) {
            strays.extend(read_source(ends, keys)?.into_iter().filter(Change::is_absent));
        }
        count.keys += keys.len() as u64;
        count.strays += strays.len() as u64;
        if count.strays > strays_max {
            return Ok(count);
        }
        visit(ends, strays)?;
    }
}

//! Keeps a step within its memory: adds its pages to its [footprint](crate::footprint), and refuses what does not fit.

use super::table::Table;
use super::{Effort, Fault, PageCache};
use crate::footprint::{Footprint, PageBytes, TOO_MUCH_MEMORY};
use crate::reply::Reply;

impl PageCache<'_> {
    /// Runs a command, which may be refused for memory. Whatever it holds is free again afterwards.
    #[inline]
    pub(crate) fn metered<T>(&self, command: impl FnOnce() -> T) -> T {
        self.footprint.update(|it| Footprint { command: Some(0), ..it });
        let result = command();
        self.footprint.update(|it| Footprint { command: None, ..it });
        result
    }

    /// Counts memory that the running command is about to allocate, unless the step has no room for it.
    #[inline]
    pub(crate) fn hold(&self, bytes: usize) -> Result<(), Fault> {
        let old = self.footprint.get();
        let new = Footprint { command: old.command.map(|held| held.saturating_add(bytes)), ..old };
        if new.command.is_some() && !self.fits(new) {
            return Err(self.lack());
        }
        self.footprint.set(new);
        Ok(())
    }

    /// The bytes that the running command holds.
    pub(crate) fn held(&self) -> usize {
        self.footprint.get().command.unwrap_or(0)
    }

    /// Notes that the running command has freed all that it holds beyond this many bytes.
    pub(crate) fn release_to(&self, bytes: usize) {
        self.footprint.update(|it| Footprint { command: it.command.map(|held| held.min(bytes)), ..it });
    }

    /// Notes by how many bytes the running script has grown Lua's heap.
    pub(crate) fn note_script(&self, bytes: usize) {
        self.footprint.update(|it| Footprint { script: bytes, ..it });
    }

    /// Counts a reply for the rest of the step. `is_kept` says that it is written too, to answer a retry.
    ///
    /// # Errors
    /// The step has no room for the reply. The caller must undo its command.
    pub fn hold_reply(&self, reply: &Reply, is_kept: bool) -> Result<(), Reply> {
        let new = self.footprint.get().with_reply(reply, is_kept);
        self.fits(new).then(|| self.footprint.set(new)).ok_or(TOO_MUCH_MEMORY)
    }

    /// The bytes of memory that the step may still take.
    pub(crate) fn memory_left(&self) -> usize {
        let pages = page_bytes(&self.table.borrow(), &self.effort.borrow());
        self.limits.memory_bytes().saturating_sub(self.footprint.get().bytes(pages))
    }

    /// Whether something was refused for memory. A command may have gone on without it, for example by leaving pages to
    /// the background cleanup.
    pub(crate) fn has_lacked_memory(&self) -> bool {
        self.has_lacked_memory.get()
    }

    /// Whether a quarter of the step's memory is still free. If not, that counts as a refusal.
    pub(super) fn has_memory_to_spare(&self) -> bool {
        let held = self.held();
        self.hold(self.limits.memory_bytes() / 4).inspect(|()| self.release_to(held)).is_ok()
    }

    /// Fails if the pages have taken the running command beyond the step's memory.
    #[inline]
    pub(super) fn check_memory(&self, table: &Table, effort: &Effort) -> Result<(), Fault> {
        let footprint = self.footprint.get();
        let is_over = footprint.command.is_some()
            && footprint.bytes(page_bytes(table, effort)) > self.limits.memory_bytes();
        if is_over { Err(self.lack()) } else { Ok(()) }
    }

    #[cold]
    fn lack(&self) -> Fault {
        self.has_lacked_memory.set(true);
        Fault::HoldsTooMuch
    }

    #[inline]
    fn fits(&self, footprint: Footprint) -> bool {
        footprint.bytes(page_bytes(&self.table.borrow(), &self.effort.borrow())) <= self.limits.memory_bytes()
    }
}

/// The largest element is free, as under the other limits of a step. A full node could otherwise never pop it.
#[inline]
fn page_bytes(table: &Table, effort: &Effort) -> PageBytes {
    let counted = |bytes: usize| bytes.saturating_sub(effort.beside_largest(0));
    PageBytes {
        read: counted(effort.read_bytes),
        written: counted(table.written_bytes()),
        undo: counted(table.undo_bytes()),
    }
}

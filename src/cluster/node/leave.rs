//! Stopping, and leaving the cluster for good.
//!
//! A leaving node's sectors move away like any others, and its hints are passed on even if their targets are absent.
//! Once it has neither, and no request in flight, it says so with each report until the table has it as left. From then
//! on no acknowledged write depends on it, and its process may be killed.

use super::Node;
use super::identity::Identity;
use super::io::Output;
use gtstore_engine::Storage;
use gtstore_protocol::ring::MemberState;
use gtstore_protocol::wire::manager::NodeToManager;

/// How far the node is in leaving.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(super) enum Departure {
    #[default]
    None,
    /// The node was told to stop and must leave first. It asks the manager with each report.
    Wanted,
    /// The node has left, and has announced that.
    Over,
}

impl Node {
    /// Whether the process ends as soon as the requests in flight are finished.
    #[must_use]
    pub fn is_stopping(&self) -> bool {
        self.env.base.is_stopping
    }

    /// An error message if the node was to leave before it stopped and has not, so that its disk is still needed.
    #[must_use]
    pub fn why_not_left(&self) -> Option<&'static str> {
        (self.departure == Departure::Wanted)
            .then_some("this node has not finished leaving the cluster: it is still a member, with data")
    }

    /// Records an orderly stop, so that the next start trusts the log on any machine. Everything that was written must
    /// be synced, and the node must get no further input.
    ///
    /// # Errors
    /// The disk refuses the write.
    pub fn mark_stop(&self, storage: &mut impl Storage) -> std::io::Result<()> {
        let (lives, boot_id) = (self.env.replica.stored_lives(), self.env.base.options.boot_id);
        Identity::mark_stop(storage, &lives, boot_id, self.engine().written_position())
    }

    /// Stops the node. With `--leave-on-stop` the first call has it leave first, and a second one stops it.
    pub(super) fn on_stop(&mut self) {
        let base = &self.env.base;
        // A member that waits to be admitted owns nothing, but must leave, too: reaping waits for every member.
        let is_member = base.view.is_staying() || base.view.member_state() == Some(MemberState::Leaving);
        if base.options.leave_on_stop && is_member && self.departure == Departure::None {
            log::info!("leaving the cluster: handing over all data; a second signal stops this node at once");
            self.departure = Departure::Wanted;
            self.report();
        } else {
            // A further signal does not wait for loans.
            self.env.base.is_stopping |= self.is_stop_pending();
            self.stop();
        }
    }

    pub(super) fn on_leave_refused(&mut self, text: &str) {
        if self.departure == Departure::Wanted {
            log::error!(
                "this node cannot leave the cluster: {text}; it stops, and stays a member that is away"
            );
            self.stop();
        }
    }

    /// Ends the process because the manager has rejected it. That is no error if the node has already left the cluster,
    /// since a manager that has restarted or taken over rejects former members.
    pub(super) fn on_rejected(&mut self, text: &str) {
        match self.departure {
            Departure::Over => self.stop(),
            Departure::None | Departure::Wanted => {
                self.fail(format!("the manager does not take this node: {text}"));
            }
        }
    }

    /// Tells the manager that the node wants to leave, or that it has handed everything over.
    pub(super) fn report_departure(&mut self) {
        let is_leaving = self.env.base.view.is_leaving();
        if self.departure == Departure::Wanted && !is_leaving {
            self.tell_manager(NodeToManager::Leave);
        }
        if !is_leaving || !self.has_handed_over() {
            return;
        }
        if self.env.base.view.member_state() == Some(MemberState::Leaving) {
            self.tell_manager(NodeToManager::HandedOver);
        } else if self.departure != Departure::Over {
            log::warn!("this node has left the cluster: safe to stop");
            if self.departure == Departure::Wanted {
                self.stop();
            }
            self.departure = Departure::Over;
            self.env.base.out.push(Output::Left);
        }
    }

    /// Ends the process if the table has evicted this node. Its data is left untouched.
    pub(super) fn end_if_evicted(&mut self) {
        if self.table().is_some_and(|table| table.has_forgotten(self.env.me())) {
            self.fail(format!(
                "node {} is no longer a member; its data is untouched; \
                 start it with an empty directory to join as a new node",
                self.env.me()
            ));
        } else if matches!(self.env.base.view.member_state(), Some(MemberState::Lost | MemberState::Removed))
        {
            self.fail(format!(
                "node {} was evicted as dead, and its sectors are other nodes' now; its data is untouched; \
                 start it with an empty directory to join as a new node",
                self.env.me()
            ));
        }
    }

    /// Whether the node owns nothing by a durable table, keeps no hints, and has no quorum or disk work in flight.
    fn has_handed_over(&self) -> bool {
        let (base, replica) = (&self.env.base, &self.env.replica);
        base.view.durable_table().is_some_and(|table| !table.owners().contains(&base.view.me()))
            && replica.ledger.bytes() == 0
            && !replica.holds_acks()
            && base.pending.oldest_fence().is_none()
            && base.disk_waits.waiters().next().is_none()
    }
}

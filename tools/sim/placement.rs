//! A simulated operator who keeps switching the strong keyspaces between the placements `Together` (all keys have the
//! same owners) and `Spread` (each sector has its own owners), alongside any scenario.

use super::resize::RESIZING_SEEDS;
use super::world::World;
use gtstore_protocol::ring::{Edit, MemberState, Placement};
use gtstore_protocol::wire::client::ClusterCommand;

/// Seeds from this number on change placements, and their nodes create Redis databases with `Placement::Together`.
/// `--placement` adds this number to the given seeds. It can be combined with `--copies`, which adds another offset.
pub const PLACING_SEEDS: u64 = RESIZING_SEEDS / 2;

/// How often the operator looks at the table.
const LOOK_US: (u64, u64) = (50_000, 600_000);
/// The longest time for which a placement is left alone, so that sectors move and nodes fail under it.
const REST_US: u64 = 5_000_000;
/// At one in this many of its looks, the operator cancels the change in progress, and then begins it again.
const CANCEL_ONE_IN: u64 = 30;

/// The placements that the operator has yet to give the keyspaces, the next one last.
#[derive(Debug, Default)]
pub(super) struct Placer {
    pub(super) left: Vec<Placement>,
    look_at_us: u64,
}

pub(super) fn is_placing(seed: u64) -> bool {
    seed % RESIZING_SEEDS >= PLACING_SEEDS
}

impl Placer {
    /// Plans the placements that the operator will set; there are none unless the seed changes placements. Three seeds
    /// of four end with `Together`, because all other seeds already test `Spread`.
    pub(super) fn draw(seed: u64) -> Self {
        let steps = [Placement::Spread, Placement::Together].into_iter().cycle().take(4);
        let left = steps.skip(usize::from(!seed.is_multiple_of(4))).filter(|_| is_placing(seed));
        Self { left: left.collect(), look_at_us: 0 }
    }
}

impl World {
    /// Takes the operator's next step, if it is time.
    pub(super) fn follow_placer(&mut self) {
        let Some(&placement) = self.placer.left.last().filter(|_| self.now_us >= self.placer.look_at_us)
        else {
            return;
        };
        let Some(table) = self.table().cloned() else { return };
        self.placer.look_at_us = self.now_us + self.rng.range(LOOK_US.0, LOOK_US.1);
        let strong = table.keyspaces.iter().filter(|(id, it)| id.is_strong() && !it.is_draining());
        let pending = Vec::from_iter(strong.filter(|&(&id, _)| table.placement_of(id) != placement));
        // Cancel only while a placement is changing and no node is joining. A cancellation would stop the join too, and
        // leave that node waiting.
        let may_cancel =
            !table.homes.next.is_empty() && table.members.values().all(|it| it.state != MemberState::Joining);
        if pending.is_empty() {
            self.placer.left.pop();
            self.placer.look_at_us += self.rng.below(REST_US);
        } else if may_cancel && self.rng.once_in(CANCEL_ONE_IN) {
            self.note(|| "operator: cancels the change of placements".to_owned());
            self.tell_operator(ClusterCommand::Cancel);
        } else {
            for (&id, keyspace) in pending.into_iter().filter(|&(&id, _)| !table.redistributes(id)) {
                self.note(|| format!("operator: placement {placement} for {}", keyspace.name));
                self.ask_as_operator(Edit::Place(placement).request(id));
            }
        }
    }
}

//! Placement: from a key to its sector, from a sector to its owners, from members to a table.

pub mod change;
mod changes;
mod databases;
mod hash;
mod keyspaces;
mod leaders;
mod level;
mod managers;
mod placement;
mod plan;
mod resize;
mod table;
mod validate;

pub use change::ChangeError;
pub use changes::{Ages, Changes};
pub use databases::{DATABASE_NAMES, database_number};
pub use hash::{HASH_SLOTS, hash_slot, sector_of, sector_of_slot, tag_beside, tag_for_slot, tag_of};
pub use keyspaces::{
    DatabaseOptions, Edit, KeyspaceChoice, KeyspaceError, KeyspaceLimits, KeyspaceState, LimitsChoice, Loss,
    LostCopies, LostPops, MIRROR_RECORDS, NewKeyspace, Reads, SEAL_LIFTED, SectorSet, SettingsChoice,
    Standby, WhenFull,
};
pub(crate) use leaders::Choice;
pub use leaders::Leaders;
pub use level::Level;
pub use managers::Managers;
pub use placement::{Homes, Placement};
pub use plan::{MoveError, Plan, move_sectors, plan, plan_around};
pub use resize::{Copies, Resize};
pub use table::{
    Change, Conflict, Durability, Host, Keyspace, KeyspaceSettings, Member, MemberState, NameError, Profile,
    Revision, Sector, Slot, Table,
};
pub use validate::{Fault, check_descent, validate};

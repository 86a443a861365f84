//! The commands that ask every server: `cluster upgrade`, `audit` and `report`.

mod collecting;
mod upgrade;

//! Chooses the task for commands that cannot be batched for a single leader: their keys have different owners, a key is
//! locked, or they exceed a limit.

use super::across::Across;
use super::io::DatabaseCall;
use super::multi::Multi;
use super::plain::Plain;
use super::shift::Shift;
use super::streams::GroupRead;
use super::task::Task;
use super::work::{Form, Work, only_key};

pub(super) fn general_task(mut work: Work) -> Box<dyn Task> {
    if work.reaches() {
        return Box::new(Across::new(work));
    }
    let Some(DatabaseCall { database, call }) = work.calls.pop_if(|_| work.form == Form::Single) else {
        return Box::new(Multi::new(work));
    };
    if Plain::takes(&call) {
        Box::new(Plain { database, call, is_stale: false })
    } else if GroupRead::takes(&call) {
        Box::new(GroupRead { database, call })
    } else if Shift::takes(&call) && only_key(&call).is_none() {
        Box::new(Shift::new(database, call))
    } else {
        Box::new(Multi::new(Work::of(database, call)))
    }
}

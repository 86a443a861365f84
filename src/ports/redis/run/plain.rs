//! The task for a GET or a SET without options that is in no run. It goes as a native get or put.

use super::ask::{Answer, Ask, What};
use super::errors::{UNEXPECTED, refusal};
use super::eventual::Eventual;
use super::io::Database;
use super::multi::Multi;
use super::task::{Answers, Next, Scene, Task};
use super::work::Work;
use gtstore_cluster::values::call::Call;
use gtstore_cluster::values::reply::Reply;
use gtstore_cluster::values::table::Flags;
use gtstore_protocol::limits::VALUE_BYTES_MAX;
use gtstore_protocol::version::Content;
use gtstore_protocol::wire::client::{KeyResult, Rejection};

#[derive(Debug)]
pub(super) struct Plain {
    pub(super) database: Database,
    pub(super) call: Call,
    /// A GET may read one copy.
    pub(super) is_stale: bool,
}

impl Task for Plain {
    fn step(&mut self, answers: Answers, scene: &Scene<'_>) -> Result<Next, Reply> {
        let Self { database, call, is_stale } = self;
        // A native get refuses a long string like a collection.
        if matches!(answers, Err(Rejection::WrongKind)) {
            return Ok(Next::Become(Box::new(Multi::new(Work::of(database.clone(), call.clone())))));
        }
        let Some(Answer::Data(result)) = answers.map_err(refusal)?.pop() else {
            return Ok(match &call.args[..] {
                _ if scene.local.is_eventual(database) => {
                    Next::Become(Box::new(Eventual::new(database.clone(), call.clone(), *is_stale)))
                }
                [_, key, value] => {
                    Next::Ask(vec![Ask::overwrite(database, key, Content::Value(value.clone()))])
                }
                [_, key] => Next::Ask(vec![Ask::new(database, key, What::Get { is_of_one_copy: *is_stale })]),
                _ => return Err(UNEXPECTED),
            });
        };
        Ok(Next::Done(match KeyResult::of(&result) {
            KeyResult::Stored => Reply::OK,
            KeyResult::Missing => Reply::Nil,
            KeyResult::Found(values) if call.spec.flags.has(Flags::GET) => {
                values.first().map(|version| version.value.clone()).into()
            }
            KeyResult::Found(_)
            | KeyResult::Effect(_)
            | KeyResult::Transaction(_)
            | KeyResult::Redis(_)
            | KeyResult::Refused(_) => UNEXPECTED,
        }))
    }
}

impl Plain {
    pub(super) fn takes(call: &Call) -> bool {
        let is_short = matches!(&call.args[..], [_, _, value] if value.len() <= VALUE_BYTES_MAX);
        call.spec.flags.has(Flags::GET) || (call.spec.flags.has(Flags::SET) && is_short)
    }
}

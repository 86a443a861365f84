//! The task that stores, finds and deletes the texts of scripts, so that every node knows them, also after a restart.
//!
//! A script is stored in the database that was selected for its SCRIPT LOAD, and counts while that database's index
//! names it. It is looked for in the selected database and in all numbered ones.

use super::ask::{Answer, Ask, Ran};
use super::errors::{UNEXPECTED, refusal};
use super::io::{DATABASES, Database, ScriptJob};
use super::task::{Answers, Next, Scene, Task};
use bytes::Bytes;
use gtstore_cluster::values::batch::{Head, decode_replies};
use gtstore_cluster::values::call::Call;
use gtstore_cluster::values::reply::{Fate, Reply};
use gtstore_cluster::values::scripts::{Digest, Script, index_key};
use gtstore_protocol::types::Key;

#[derive(Debug)]
pub(super) struct Scripts {
    selected: Database,
    job: ScriptJob,
    stage: Stage,
}

#[derive(Debug)]
enum Stage {
    New,
    /// The indexes of these databases.
    Reading(Vec<Database>),
    /// The texts.
    Working {
        is_indexed: bool,
    },
    Indexing,
}

impl Task for Scripts {
    fn step(&mut self, answers: Answers, scene: &Scene<'_>) -> Result<Next, Reply> {
        let replies =
            answers.map_err(refusal).and_then(|answers| answers.into_iter().map(reply_in).collect());
        let replies: Vec<Reply> = match (replies, &self.job) {
            // A full disk must not keep a client from the script that would make room. This node still knows it.
            (Err(error), ScriptJob::Load { script, .. }) if error.fate() == Some(Fate::Refused) => {
                return Ok(loaded(script));
            }
            (replies, _) => replies?,
        };
        match (std::mem::replace(&mut self.stage, Stage::Indexing), &self.job) {
            (Stage::New, _) => self.read_indexes(scene),
            (Stage::Reading(databases), _) => self.work(databases.into_iter().zip(replies).collect()),
            (Stage::Working { is_indexed: false }, ScriptJob::Load { script, .. }) => {
                let digest = Bytes::copy_from_slice(&script.digest.0);
                Ok(Next::Ask(vec![ask(&self.home(scene), "append", &index_key(), &[digest])?]))
            }
            (_, ScriptJob::Load { script, .. }) => Ok(loaded(script)),
            (_, ScriptJob::Find(_)) => {
                Ok(Next::Done(replies.into_iter().find(|text| *text != Reply::Nil).unwrap_or(Reply::Nil)))
            }
            (_, ScriptJob::Exists(_) | ScriptJob::Flush) => Ok(Next::Done(Reply::OK)),
        }
    }
}

impl Scripts {
    pub(super) fn new(selected: Database, job: ScriptJob) -> Self {
        Self { selected, job, stage: Stage::New }
    }

    /// Where a new script is stored.
    fn home(&self, scene: &Scene<'_>) -> Database {
        if scene.local.is_eventual(&self.selected) { Database::default() } else { self.selected.clone() }
    }

    fn read_indexes(&mut self, scene: &Scene<'_>) -> Result<Next, Reply> {
        let mut databases = vec![self.home(scene)];
        if let ScriptJob::Load { script, is_stored } = &self.job {
            scene.scripts.learn(&script.text)?;
            if !is_stored {
                return Ok(loaded(script));
            }
        } else {
            let home = self.home(scene);
            databases.extend((0..DATABASES).map(Database::Numbered).filter(|other| *other != home));
            databases
                .retain(|database| scene.settings(database).is_some() && !scene.local.is_eventual(database));
        }
        let verb = if matches!(self.job, ScriptJob::Flush) { "getdel" } else { "get" };
        let asks =
            databases.iter().map(|database| ask(database, verb, &index_key(), &[])).collect::<Result<_, _>>();
        self.stage = Stage::Reading(databases);
        asks.map(Next::Fetch)
    }

    fn work(&mut self, indexes: Vec<(Database, Reply)>) -> Result<Next, Reply> {
        let stored =
            || indexes.iter().flat_map(|(database, index)| digests(index).map(move |it| (database, it)));
        let mut is_indexed = true;
        let asks: Result<Vec<Ask>, Reply> = match &self.job {
            ScriptJob::Load { script, .. } => {
                is_indexed = stored().any(|(_, digest)| digest == script.digest);
                let words = [script.text.clone(), Bytes::from_static(b"nx")];
                indexes
                    .iter()
                    .map(|(database, _)| ask(database, "set", &script.digest.key(), &words))
                    .collect()
            }
            ScriptJob::Find(wanted) => {
                let places = stored().filter(|(_, digest)| digest == wanted).take(DATABASES.into());
                places.map(|(database, digest)| ask(database, "get", &digest.key(), &[])).collect()
            }
            ScriptJob::Exists(wanted) => {
                let stored: std::collections::BTreeSet<_> = stored().map(|(_, digest)| digest).collect();
                let exists =
                    |it: &Result<bool, Digest>| it.unwrap_or_else(|digest| stored.contains(&digest)).into();
                return Ok(Next::Done(Reply::Array(wanted.iter().map(exists).collect())));
            }
            ScriptJob::Flush => {
                stored().map(|(database, digest)| ask(database, "del", &digest.key(), &[])).collect()
            }
        };
        self.stage = Stage::Working { is_indexed };
        asks.map(Next::Ask)
    }
}

fn loaded(script: &Script) -> Next {
    Next::Done(Reply::bulk(script.digest.to_string()))
}

fn digests(index: &Reply) -> impl Iterator<Item = Digest> {
    let bytes = if let Reply::Bulk(bytes) = index { &bytes[..] } else { &[] };
    bytes.as_chunks().0.iter().copied().map(Digest)
}

fn ask(database: &Database, verb: &'static str, key: &Key, words: &[Bytes]) -> Result<Ask, Reply> {
    let call = Call::parse([&[Bytes::from(verb), key.clone()], words].concat())?;
    Ok(Ask::reserved(database, key, Head::default().run_all(&[call], 1)))
}

fn reply_in(answer: Answer) -> Result<Reply, Reply> {
    let Ran::Replies(mut replies) = answer.ran().map_err(refusal)? else { return Err(UNEXPECTED) };
    let reply = replies.pop().and_then(|replies| decode_replies(replies).next()).ok_or(UNEXPECTED)?;
    if reply.fate().is_some() { Err(reply) } else { Ok(reply) }
}

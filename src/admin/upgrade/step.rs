//! Decides the next step of a rolling upgrade from what the servers report.

use crate::servers::{Endpoint, NoReply};
use gtstore_protocol::ring::Level;
use gtstore_protocol::text::escaped;
use gtstore_protocol::wire::operator::Release;

/// One server's part in an upgrade.
pub struct Row {
    pub at: Endpoint,
    pub release: Result<Release, NoReply>,
    /// Why no other server may stop yet, although this one answers. The text is a predicate, such as "is stopping".
    pub unready: Option<&'static str>,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub enum NextStep {
    /// No server may be stopped now, for this reason.
    Wait(String),
    /// This server is next to get this version.
    Restart(Endpoint, String),
    /// All servers support this cluster level (feature version), and the cluster still runs at a lower one.
    Finish(Level),
    Done,
}

impl Row {
    /// The server's version and the newest cluster level (feature version) that it supports, if it has answered.
    pub fn known(&self) -> Option<(String, u16)> {
        self.release.as_ref().ok().map(|it| (escaped(it.version.as_bytes()), it.level_max.0))
    }
}

impl NextStep {
    /// The step toward the newest release among the servers and `own`. Servers go in the order of `rows`.
    pub fn of(rows: &[Row], own: &Release) -> Self {
        let mut known = Vec::new();
        for Row { at, release, .. } in rows {
            match release {
                Ok(release) => known.push((at, release)),
                Err(NoReply::TooOld { .. }) => {
                    return Self::Wait(format!(
                        "{at} is too old for a rolling upgrade; stop all servers, and then start all"
                    ));
                }
                Err(why) => return Self::Wait(format!("{at} does not answer: {why}")),
            }
        }
        if let Some(why) = rows.iter().find_map(|row| Some(format!("{} {}", row.at, row.unready?))) {
            return Self::Wait(why);
        }
        let newest =
            known.iter().fold(own, |newest, (_, it)| if rank(it) > rank(newest) { it } else { newest });
        match known.iter().find(|(_, release)| rank(release) < rank(newest)) {
            Some(&(at, _)) => Self::Restart(at.clone(), newest.version.clone()),
            None if known.iter().any(|(_, it)| it.level < newest.level_max) => Self::Finish(newest.level_max),
            None => Self::Done,
        }
    }

    /// The stable name in JSON.
    pub fn word(&self) -> &'static str {
        match self {
            Self::Wait(_) => "wait",
            Self::Restart(..) => "restart",
            Self::Finish(_) => "finish",
            Self::Done => "done",
        }
    }

    pub fn advice(&self) -> String {
        match self {
            Self::Wait(why) => format!("Wait: {why}."),
            Self::Restart(at, version) => format!("Next: restart {at} with version {version}."),
            Self::Finish(level) => format!(
                "Next: 'gtstore cluster upgrade --finish' raises the level to {level}. Until then any \
                 server may step back."
            ),
            Self::Done => "Nothing is left to upgrade.".to_owned(),
        }
    }
}

/// Orders releases by level, and then by version. A pre-release comes before its release.
fn rank(release: &Release) -> (Level, Vec<u64>, bool) {
    let numbers = release.version.split(['.', '-', '+']).take(3).map(|number| number.parse().unwrap_or(0));
    (release.level_max, numbers.collect(), !release.version.contains('-'))
}

#[cfg(test)]
mod tests {
    use super::*;
    use gtstore_protocol::types::NodeId;
    use gtstore_protocol::wire::hello::Server;

    fn release(version: &str, level_max: u16, level: u16) -> Release {
        Release { version: version.to_owned(), level_max: Level(level_max), level: Level(level) }
    }

    fn rows(releases: [&Release; 2]) -> Vec<Row> {
        let at = |node| Endpoint { server: Server::Node(NodeId(node)), addr: format!("db{node}") };
        (1..)
            .zip(releases)
            .map(|(node, it)| Row { at: at(node), release: Ok(it.clone()), unready: None })
            .collect()
    }

    #[test]
    fn servers_go_in_order_toward_the_newest_release_and_then_the_level_rises() {
        let (old, new, raised) = (release("0.1.0", 9, 9), release("0.2.9", 10, 9), release("0.2.9", 10, 10));
        let step = |releases| NextStep::of(&rows(releases), &raised);
        assert_eq!(step([&old, &old]).advice(), "Next: restart node 1 at db1 with version 0.2.9.");
        assert_eq!(step([&new, &old]).advice(), "Next: restart node 2 at db2 with version 0.2.9.");
        assert_eq!(
            (step([&new, &new]), step([&raised, &raised])),
            (NextStep::Finish(Level(10)), NextStep::Done)
        );
        let patched = release("0.2.10", 10, 10);
        assert_eq!(step([&raised, &patched]).advice(), "Next: restart node 1 at db1 with version 0.2.10.");
    }

    #[test]
    fn nobody_goes_while_a_server_is_away_or_catches_up() {
        let (old, new) = (release("0.1.0", 9, 9), release("0.2.0", 10, 9));
        let mut rows = rows([&old, &new]);
        rows[1].unready = Some("is stopping");
        assert_eq!(NextStep::of(&rows, &new).advice(), "Wait: node 2 at db2 is stopping.");
        rows[1].release = Err(NoReply::Silent("refused".to_owned()));
        assert_eq!(NextStep::of(&rows, &new).advice(), "Wait: node 2 at db2 does not answer: refused.");
    }
}

//! The findings about the managers of a group.

use super::links;
use crate::finding::Finding;
use crate::machines;
use crate::survey::Survey;
use gtstore_protocol::wire::group::ManagerView;

const NONE_ACTS: &str = "No acting manager: reads and writes go on, but members, keyspaces and users cannot change. \
                         Start the managers that are down; see 'gtstore help cluster managers'.";
const ONE_LESS: &str = "A manager that does not vote: start it again, with --join if its directory is empty, or name \
                        another with 'gtstore cluster managers'.";
const SEALED: &str = "A sealed keyspace: its flush, deletion or rename was under way when the manager stopped. Start \
                      the manager, or mend its disk. It then completes the change or lifts the seal.";

/// The findings about keyspaces that are sealed against writes. There are none while the manager works, since it then
/// makes such a keyspace writable again within moments.
pub(super) fn sealed(survey: &Survey) -> impl Iterator<Item = Finding> {
    let is_stuck =
        survey.manager.as_ref().is_some_and(|status| status.as_ref().map_or(true, |it| it.held_up));
    let table = survey.table.iter().filter(move |_| is_stuck);
    let keyspaces = table.flat_map(|table| table.sealed().filter_map(|id| table.keyspaces.get(&id)));
    keyspaces.map(|keyspace| {
        Finding::new(
            "sealed",
            format!("keyspace {} refuses writes until a manager decides on it", keyspace.name),
            SEALED,
        )
    })
}

/// What is wrong with the acting manager, and then each manager that does not vote.
pub(super) fn findings(survey: &Survey) -> impl Iterator<Item = Finding> {
    let (group, count) = (&survey.group, survey.group.managers.len());
    let acting = match &survey.manager {
        Some(Err(_)) if count > 1 && group.acting().is_none() => {
            let text = format!("no manager acts: {} of {count} can vote", group.voters());
            let cause = (group.voters() * 2 <= count).then(|| format!("{text}, which is no majority"));
            Some(Finding { cause, ..Finding::new("manager", text, NONE_ACTS) })
        }
        manager => manager.as_ref().and_then(links::manager),
    };
    let silent = machines::managers(survey).into_iter().filter(|it| it.1).map(|it| it.0.to_owned());
    let acting = acting.map(|finding| match finding.kind {
        "manager" => Finding { managers: silent.collect(), ..finding },
        _ => finding,
    });
    let absent = |ManagerView { addr, state, why, .. }: &ManagerView| {
        let cause = format!("the manager at {addr} is {}", state.name());
        let step = "Start each manager that is down again. With an empty directory, gtstore-manager needs --join. If \
                    it is running, 'gtstore cluster managers' says why it does not vote.";
        let finding = Finding::new("standby", format!("{cause}: {why}"), ONE_LESS).with_step(step);
        (!state.votes()).then_some(Finding { cause: Some(cause), managers: vec![addr.clone()], ..finding })
    };
    acting.into_iter().chain(group.managers.iter().filter_map(absent))
}

//! The nodes that a request names, each by its name, its address or its number.

use super::ask::ask_table_of;
use super::params::Params;
use super::problem::{problem, wrong};
use super::{Answered, Next};
use gtstore_admin::names::Names;
use gtstore_admin::survey::{self, REPLY_TIMEOUT_MS};
use gtstore_protocol::client::Target;
use gtstore_protocol::http::Response;
use gtstore_protocol::ring::Table;
use gtstore_protocol::types::NodeId;

/// Takes the optional parameter `node`.
pub(super) fn take_node(params: &mut Params) -> Result<Option<String>, Response> {
    let word: Option<String> = params.parsed("node")?;
    if word.as_deref().is_some_and(|word| !is_node(word)) {
        return Err(wrong("node is a node's name, its address, or its number from 1"));
    }
    Ok(word)
}

/// Whether a word can stand for a node.
pub(super) fn is_node(word: &str) -> bool {
    let is_number = word.trim_start_matches('-').bytes().all(|byte| byte.is_ascii_digit());
    !is_number || word.parse::<u32>().is_ok_and(|number| number > 0)
}

/// Resolves each word (a node's name, address or number) to a node id, and continues with the ids in the same order.
/// The server `whom` is asked for the names only if some word is not a number. The caller must check that a number
/// belongs to a member.
pub(super) fn find_nodes(
    whom: Target,
    words: Vec<String>,
    then: impl FnOnce(Vec<NodeId>) -> Answered + Send + 'static,
) -> Answered {
    if let Some(nodes) = words.iter().map(|word| word.parse().ok().map(NodeId)).collect() {
        return then(nodes);
    }
    ask_table_of(whom.clone(), move |_, _, table| {
        let question = survey::security();
        Next::ask(question.call(whom), REPLY_TIMEOUT_MS, move |_, _, outcome| {
            // Fail if the report with the names from the nodes' certificates cannot be fetched. Matching only the
            // addresses in the table could resolve a name to the wrong node.
            let report = question.read(outcome).map_err(|why| problem(503, "unavailable", &why))?;
            let names = Names::in_table(&report.names, &table);
            then(words.iter().map(|word| find(&table, &names, word)).collect::<Result<_, _>>()?)
        })
    })
}

/// Like [`find_nodes`], for the one node that a report may be limited to.
pub(super) fn find_node(
    word: Option<String>,
    then: impl FnOnce(Option<NodeId>) -> Answered + Send + 'static,
) -> Answered {
    find_nodes(Target::Any, Vec::from_iter(word), |mut nodes| then(nodes.pop()))
}

fn find(table: &Table, names: &Names, word: &str) -> Result<NodeId, Response> {
    if let Ok(number) = word.parse() {
        return Ok(NodeId(number));
    }
    match names.find(table, word).as_slice() {
        [node] => Ok(*node),
        [] => Err(problem(404, "unknown_node", &format!("no node has the name or address {word:?}"))),
        several => {
            let numbers: Vec<String> = several.iter().map(ToString::to_string).collect();
            Err(wrong(&format!(
                "there is more than one node {word:?}: name {} by number",
                numbers.join(" or ")
            )))
        }
    }
}

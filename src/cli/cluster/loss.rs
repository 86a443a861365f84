//! `keyspace accept-loss`: makes `sync` keyspaces serve again the sectors that have lost most of their copies.

use crate::exit::{CommandResult, Failure};
use crate::output::{Output, cells, object};
use crate::suggest;
use gtstore_client::{Store, Target};
use gtstore_protocol::client::keyspaces::KeyspaceCall;
use gtstore_protocol::ring::LostCopies;
use gtstore_protocol::types::Epoch;
use serde_json::Value;
use std::fmt::Write;

/// Accepts the data losses up to the table epoch `seen`, or else up to now, so that the keyspaces serve again. All
/// keyspaces are checked before any is changed.
pub(crate) fn accept(
    store: &mut Store,
    out: &mut Output<'_>,
    names: &[String],
    seen: Option<Epoch>,
) -> CommandResult {
    let table = store.table(Target::Manager)?;
    let plan = |name: &String| {
        let (id, _) = table.keyspace(name).ok_or_else(|| suggest::keyspace(&table, name))?;
        let call = KeyspaceCall::accept_loss(table.clone(), name, seen)?;
        Ok::<_, Failure>(table.unaccepted_loss(id).map(|loss| (call, loss.copies.clone())))
    };
    let plans = names.iter().map(plan).collect::<Result<Vec<_>, _>>()?;
    let (mut text, mut rows, mut accepted) = (String::new(), Vec::new(), Vec::new());
    for (name, plan) in names.iter().zip(plans) {
        let lost = match plan {
            Some((call, lost)) => store.keyspace_call(call).map(|_| lost)?,
            None => LostCopies::default(),
        };
        let (sectors, all) = (lost.sectors.count(), table.sectors.len());
        let _ = match sectors {
            0 => writeln!(text, "OK, keyspace {name} has no loss to accept"),
            _ => writeln!(
                text,
                "OK, keyspace {name} serves {sectors} of {all} sectors again, from the copies that are left"
            ),
        };
        rows.push(cells(&[&"OK", name, &sectors]));
        let nodes = lost.nodes().iter().map(|node| node.0).collect();
        accepted.push(Value::from(object([
            ("keyspace", name.as_str().into()),
            ("sectors", sectors.into()),
            ("nodes", nodes),
        ])));
    }
    out.report(&text, &rows, object([("accepted", accepted.into())]))
}

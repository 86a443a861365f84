//! `/v1/keyspaces/NAME`: shows, creates, changes, renames and deletes a keyspace, and accepts its loss.

use super::ask::{ask_table, ask_table_of};
use super::keys::respond;
use super::params::Params;
use super::problem::{failed, other_method, problem, wrong};
use super::{Answered, Next, access};
use gtstore_admin::json::json_keyspace;
use gtstore_protocol::client::keyspaces::{KeyspaceCall, KeyspaceDetails, Progress};
use gtstore_protocol::client::{Error, KeyspaceInfo, Target};
use gtstore_protocol::http::{Method, Request, Response};
use gtstore_protocol::limits::REPLICAS_MAX;
use gtstore_protocol::ring::{
    Conflict, Durability, Edit, KeyspaceChoice, LimitsChoice, SettingsChoice, Table,
};
use gtstore_protocol::text::size;
use gtstore_protocol::types::Epoch;

/// Answers a request for the path after `/v1/keyspaces/`.
pub(super) fn keyspace(request: &Request, path: &[u8], mut params: Params) -> Answered {
    let path = String::from_utf8_lossy(path);
    let (name, action) = path.split_once('/').map_or((&*path, None), |(name, action)| (name, Some(action)));
    if name.is_empty() || !matches!(action, None | Some("set" | "rename" | "accept-loss")) {
        return Err(problem(
            404,
            "no_route",
            "a keyspace is at /v1/keyspaces/NAME, with /set, /rename and /accept-loss below it",
        ));
    }
    if !request.body.is_empty() {
        return Err(wrong("a keyspace's settings go into the query, as in ?r=1&w=3, and there is no body"));
    }
    let (name, method) = (name.to_owned(), request.method);
    match action {
        None if matches!(method, Method::Get | Method::Head) => {
            params.finish()?;
            ask_table(move |_, _, table| {
                let keyspace = KeyspaceInfo::named(&table, &name).map_err(|error| failed(&error))?;
                respond(json_keyspace(&keyspace, KeyspaceDetails::of(&table, keyspace.id)))
            })
        }
        None if method == Method::Put => {
            let choice = choices(&mut params)?;
            change(params, move |table| {
                let settings = table.new_keyspace(&name, choice).settings;
                KeyspaceCall::create(table, &name, settings)?.with_details(choice)
            })
        }
        None if method == Method::Delete => {
            change(params, move |table| KeyspaceCall::edit(table, &name, &Edit::Delete))
        }
        None => Err(other_method("a keyspace is read, put and deleted", "GET, HEAD, PUT, DELETE")),
        Some(_) if method != Method::Post => Err(other_method("a change of a keyspace is posted", "POST")),
        Some("rename") => {
            let new = params.parsed("to")?.ok_or_else(|| wrong("the new name is missing: ?to=NAME"))?;
            change(params, move |table| KeyspaceCall::edit(table, &name, &Edit::Rename(new)))
        }
        Some("accept-loss") => {
            let seen = params.parsed("epoch")?.map(Epoch);
            change(params, move |table| KeyspaceCall::accept_loss(table, &name, seen))
        }
        Some(_) if let Some(placement) = params.parsed("placement")? => {
            if choices(&mut params)? != Default::default() {
                return Err(wrong("change the placement in a request of its own"));
            }
            change(params, move |table| KeyspaceCall::edit(table, &name, &Edit::Place(placement)))
        }
        Some(_) => {
            let choice = choices(&mut params)?;
            change(params, move |table| {
                KeyspaceCall::set(table, &name, choice.settings)?.with_details(choice)
            })
        }
    }
}

/// What a query says of a keyspace, except for its placement.
fn choices(params: &mut Params) -> Result<KeyspaceChoice, Response> {
    Ok(KeyspaceChoice {
        settings: choice(params)?,
        limits: limits(params)?,
        placement: None,
        lost_pops: params.parsed("lost_pops")?,
        reads: params.parsed("reads")?,
    })
}

fn choice(params: &mut Params) -> Result<SettingsChoice, Response> {
    let mut copies =
        |name| Ok::<_, Response>(params.number(name, 1, REPLICAS_MAX as u32)?.map(|count| count as u8));
    let (n, r, w) = (copies("n")?, copies("r")?, copies("w")?);
    let conflict = params.parsed::<Conflict>("conflict")?;
    let durability = params.parsed::<Durability>("durability")?;
    let strong = params.parsed("strong")?.unwrap_or(false);
    if strong && (r.is_some() || w.is_some() || conflict.is_some()) {
        return Err(wrong(
            "a strong keyspace uses majorities and has no conflicts: leave out r, w and conflict",
        ));
    }
    Ok(SettingsChoice { n, r, w, conflict, durability, strong })
}

fn limits(params: &mut Params) -> Result<LimitsChoice, Response> {
    let mut bytes = |name| {
        let text = params.parsed::<String>(name)?;
        text.map(|text| size(&text).map_err(|why| wrong(&format!("{name}: {why}")))).transpose()
    };
    let (bytes_max, value_bytes_max) = (bytes("max_bytes")?, bytes("max_value_bytes")?);
    Ok(LimitsChoice { bytes_max, when_full: params.parsed("when_full")?, value_bytes_max })
}

/// Plans a change on the manager's table, and asks the manager for it.
fn change(
    params: Params,
    plan: impl FnOnce(Table) -> Result<KeyspaceCall, Error> + Send + 'static,
) -> Answered {
    params.finish()?;
    ask_table_of(Target::Manager, move |_, _, table| {
        carry_out(plan(table.clone()).map_err(|error| failed(&error))?, table)
    })
}

/// Makes the call that changes a keyspace, and then any further calls that the change needs.
fn carry_out(call: KeyspaceCall, table: Table) -> Answered {
    let change = access::change(&call.call(), Some(&table));
    Next::with_caller(move |caller| {
        if let Some((caller, (action, detail))) = caller.zip(change) {
            caller.changed_cluster(action, detail);
        }
        Next::ask(call.call(), 0, move |_, _, outcome| {
            let details = call.final_details();
            match call.finish(outcome).map_err(|error| failed(&error))? {
                Progress::Next(call) => carry_out(*call, table),
                Progress::Done(keyspace) => respond(json_keyspace(&keyspace, details)),
            }
        })
    })
}

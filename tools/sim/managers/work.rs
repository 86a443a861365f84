//! The requests of the operator and of a client while the managers change, and the checks of their replies.

use super::{Run, SETTLE_MS, machines};
use crate::insist;
use crate::process::{ProcId, Running};
use crate::workload::{create_keyspace, put};
use crate::world::World;
use gtstore_access::admin::{self, AccessReply, AccessRequest};
use gtstore_access::{Rights, User};
use gtstore_engine::testing::Rng;
use gtstore_protocol::client::{self, Answer, Call, CallId, Client, Item, Routing};
use gtstore_protocol::ring::{Change, KeyspaceSettings};
use gtstore_protocol::types::{ClientId, NodeId, RequestId};
use gtstore_protocol::wire::client::{ClientReply, ClusterCommand};
use std::collections::BTreeSet;

/// The requests so far. Each has a number, which names the user, keyspace or key that it makes.
pub(super) struct Work {
    client: ProcId,
    last: u64,
    /// The numbers of the users, keyspaces and keys that were acknowledged. A key is removed once it has been read
    /// back.
    users: Vec<u64>,
    keyspaces: Vec<u64>,
    keys: BTreeSet<u64>,
    /// The managers have reported the wanted group as settled.
    pub(super) is_regrouped: bool,
    shunned: Option<ProcId>,
}

fn name(number: u64) -> String {
    format!("name{number}")
}

fn item(number: u64) -> Item {
    Item { key: name(number).into(), ..Item::default() }
}

impl Work {
    /// Starts a client that knows all machines of the managers.
    pub(super) fn new(world: &mut World, rng: &mut Rng) -> Self {
        let (client, seeds) =
            (world.add("client"), machines().map(|proc| world.name_of(proc).to_owned()).collect());
        let options = client::Options {
            id: ClientId(1),
            seeds,
            routing: Routing::Forwarder,
            ttl_ms: 0,
            seed: rng.any(),
        };
        world.begin(client, Running::Client(Box::new(Client::new(options))));
        Self {
            client,
            last: 0,
            users: Vec::new(),
            keyspaces: Vec::new(),
            keys: BTreeSet::new(),
            is_regrouped: false,
            shunned: None,
        }
    }

    /// Sends no more requests to this manager, or lifts that ban with `None`. It is for a manager that was restored
    /// from an old directory and is cut off from the others. That manager cannot know that its state is out of date, so
    /// it cannot be expected to answer correctly.
    pub(super) fn shun(&mut self, world: &mut World, manager: Option<ProcId>) {
        self.shunned = manager;
        manager.into_iter().for_each(|manager| world.part(self.client, manager));
    }
}

impl Run {
    pub(super) fn ask_something(&mut self) {
        self.work.last += 1;
        let Work { client, last, .. } = self.work;
        match self.rng.below(24) {
            0 => {
                let create = create_keyspace(&name(last), KeyspaceSettings::majority(1));
                self.world.call(client, CallId(last), create);
            }
            1..=4 => self.world.call(client, CallId(last), put(item(last), name(last))),
            5..=10 if let Some(proc) = self.any_manager() => {
                let change = admin::Change::AddUser(User::new(last.into(), &name(last), Rights::default()));
                self.world.administer_at(proc, RequestId(last), AccessRequest::Change(change));
            }
            _ => self.change_table(),
        }
    }

    /// Makes the manager produce a new table that moves no data, by staging a weight or reverting it.
    pub(super) fn change_table(&mut self) {
        let Some(table) = self.world.table().filter(|_| self.may_ask(self.world.manager())) else { return };
        let command = match table.staged.is_empty() {
            true => ClusterCommand::Stage(Change::Weight {
                node: NodeId(1),
                weight: self.rng.range(101, 999) as u16,
            }),
            false => ClusterCommand::Revert,
        };
        self.world.tell_operator(command);
    }

    /// Asks a random manager, once, to make these processes the group of managers.
    pub(super) fn ask_for(&mut self, group: &[ProcId]) {
        self.any_manager().into_iter().for_each(|proc| self.ask_at(proc, group));
    }

    pub(super) fn ask_at(&mut self, proc: ProcId, group: &[ProcId]) {
        self.world.administer_at(proc, RequestId(0), AccessRequest::SetManagers(self.names(group)));
    }

    pub(super) fn take_replies(&mut self) {
        for (id, reply) in self.world.told_admin.drain(..) {
            self.work.users.extend(matches!(reply, AccessReply::Changed(_)).then_some(id.0));
            self.work.is_regrouped |= matches!(reply, AccessReply::Managers(view) if view.is_settled);
        }
        for (_, CallId(number), outcome) in self.world.done.drain(..) {
            match outcome {
                Ok(Answer::Told(ClientReply::KeyspaceCreated(_))) => self.work.keyspaces.push(number),
                Ok(Answer::Stored { .. }) => drop(self.work.keys.insert(number)),
                Ok(Answer::Found { values, .. }) if values.iter().all(|it| it.value == name(number)) => {
                    self.work.keys.remove(&number);
                }
                Ok(_) | Err(_) => {}
            }
        }
    }

    /// Checks that the acting manager has every user and keyspace that was acknowledged.
    pub(super) fn check_work(&self) -> Result<(), String> {
        let (table, list) = (self.world.table(), self.world.list_of(self.world.manager()));
        let users =
            self.work.users.iter().filter(|&&it| list.and_then(|list| list.user(&name(it))).is_none());
        let keyspaces = self
            .work
            .keyspaces
            .iter()
            .filter(|&&it| table.and_then(|table| table.keyspace(&name(it))).is_none());
        let lost: Vec<&u64> = users.chain(keyspaces).collect();
        insist(lost.is_empty(), || format!("acknowledged changes are lost: {lost:?}"))
    }

    /// Changes N once more, reads every key back, and compares the access lists.
    pub(super) fn finish_work(&mut self) -> Result<(), String> {
        self.until("a change of N is stuck", SETTLE_MS, |run| {
            run.world.tell_operator(ClusterCommand::Revert);
            run.world.resize(3);
            run.world.has_copies(3)
        })?;
        self.until("an acknowledged write is lost", SETTLE_MS, |run| {
            for &number in &run.work.keys {
                run.world.call(run.work.client, CallId(number), Call::Get { item: item(number) });
            }
            run.work.keys.is_empty()
        })?;
        self.until("the access lists differ", SETTLE_MS, |run| {
            let (world, list) = (&run.world, run.world.list_of(run.world.manager()));
            let mut servers = world.nodes().map(|(proc, _)| proc).chain(run.group());
            !world.is_secure || servers.all(|proc| world.procs[proc.0].list.in_auth.as_ref() == list)
        })
    }

    fn any_manager(&mut self) -> Option<ProcId> {
        let willing: Vec<ProcId> = machines().filter(|&proc| self.may_ask(proc)).collect();
        self.rng.pick(&willing).copied()
    }

    fn may_ask(&self, proc: ProcId) -> bool {
        self.world.group_member(proc).is_some() && self.is_awake(proc) && self.work.shunned != Some(proc)
    }
}

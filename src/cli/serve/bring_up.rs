//! Takes a machine whose servers have been started to a ready one, and says what it waits for meanwhile.
//!
//! ```text
//! survey the peers --nobody has a cluster--> found it, if all are empty and agree, and no node with data dials them
//!   | some managers have one --they lack a majority--> wait, or with --alone go on from this machine
//!   v
//! logins, the group of managers, the node's readiness --> the banner --> copies, if the cluster has grown
//! ```
//! Every step looks at the cluster before it changes anything, so any number of machines may take it at once, and a
//! restart repeats it safely. Afterwards the thread only replaces the node's certificate if that expires.

use super::banner;
use super::logins::Logins;
use super::machine::{Errand, Machine};
use super::supervisor::Handle;
use super::survey::{Survey, listed, short, survivor};
use super::wait::{Teller, Wait};
use crate::ask::{ask_one, with_names};
use crate::certs::records::ask_records;
use crate::cluster::copies;
use crate::cluster::managers::{ask_group, settle};
use crate::exit::Failure;
use crate::limits::{CERTIFICATE_LOOK_EVERY, SURVEY_PAUSE, SURVIVORS_DIAL_WITHIN};
use gtstore_admin::survey;
use gtstore_client::{Credentials, Store, StoreOptions, Target};
use gtstore_protocol::limits::cli::PROBE_TIMEOUT;
use gtstore_protocol::ring::MemberState;
use gtstore_protocol::types::ClusterId;
use gtstore_protocol::wire::group::{GroupView, ManagerView};
use gtstore_server::manager::reached_at;
use gtstore_server::settings::Server;
use gtstore_server::{certs, logging, notify, probe};
use std::sync::Arc;
use std::time::Instant;

/// The copies of each key once a single machine has got peers.
const GROWN_COPIES: u8 = 3;

struct BringUp {
    machine: Arc<Machine>,
    supervisor: Handle,
    /// The logins that have yet to be set.
    logins: Option<Logins>,
    /// The errand that the manager was last sent on.
    errand: Errand,
    /// Since when every survey has found all peers empty and in agreement.
    empty_since: Option<Instant>,
    is_announced: bool,
    /// Whether this thread has seen the cluster with one copy and several peers.
    is_growing: bool,
}

/// Starts the thread.
pub(super) fn start(machine: Arc<Machine>, logins: Logins, supervisor: Handle) -> Result<(), String> {
    let (logins, errand) = (Some(logins), Errand::Usual);
    let bring_up = BringUp {
        machine,
        supervisor,
        logins,
        errand,
        empty_since: None,
        is_announced: false,
        is_growing: false,
    };
    let thread = std::thread::Builder::new().name("bring-up".to_owned()).spawn(move || bring_up.run());
    thread.map(drop).map_err(|error| format!("cannot start a thread: {error}"))
}

impl BringUp {
    fn run(mut self) {
        let place = &self.machine.place;
        if place.peer.is_none() {
            log::info!(
                "{} is not among the peers {}, so it runs only a node",
                place.host,
                listed(&self.machine.peers)
            );
            if self.machine.table(Server::Manager).is_some() {
                log::warn!(
                    "this machine was a peer, but its manager is not started now. If its name or address has changed, \
                     restart it with {} in place of the old one in --peers, and run 'gtstore cluster managers' with \
                     that list",
                    place.host
                );
            }
        }
        let (mut teller, mut pause) =
            (Teller::new(self.machine.table(Server::Node).is_some()), SURVEY_PAUSE.0);
        while let Err(wait) = self.round() {
            teller.tell(&wait);
            std::thread::sleep(pause);
            pause = pause.mul_f32(1.2).min(SURVEY_PAUSE.1);
        }
        notify::send("STATUS=");
        // The managers renew no certificate that has expired, as one does in a long outage or when a clock is set.
        loop {
            std::thread::sleep(CERTIFICATE_LOOK_EVERY);
            self.machine.provide(Server::Node).unwrap_or_else(|why| log::warn!("{why}"));
        }
    }

    /// Takes every step that can be taken now.
    fn round(&mut self) -> Result<(), Wait> {
        let machine = Arc::clone(&self.machine);
        machine.provide(Server::Node).map_err(Wait::ForItself)?;
        let member = Credentials::from_dir(machine.tls_dir(Server::Node)).map_err(Failure::from)?;
        // The disk is read first. A table that came during the survey would seem to contradict it.
        let own = machine.servers().into_iter().rev().find_map(|server| machine.table(server));
        let survey = Survey::take(&machine.peers, &member)?;
        let cluster = survey.cluster(own.map(|table| table.cluster_id));
        let (troubles, mut seeds) =
            (survey.troubles(cluster), cluster.map_or(Vec::new(), |it| survey.managers_of(it)));
        let empty_since = self.empty_since.take().unwrap_or_else(Instant::now);
        if cluster.is_none() && troubles.is_empty() {
            self.empty_since = Some(empty_since);
            return Err(self.found(empty_since, &member)?);
        }
        seeds.sort_by_key(|addr| Some(addr) != machine.place.peer.as_ref());
        let Some(group) = find_group(&mut seeds, &member)? else {
            return Err(self.without_group(&survey, cluster, &troubles));
        };
        if group.acting().is_none() && self.errand == Errand::Alone {
            return Err(Wait::ForItself("this machine's manager goes on alone".to_owned()));
        }
        if group.acting().is_none() {
            return Err(self.without_majority(&group, &troubles));
        }
        if self.errand == Errand::Alone {
            self.send_manager_on(Errand::Usual);
            return Err(Wait::ForItself("the manager restarts, to take the other peers back".to_owned()));
        }
        let store = &mut open(&seeds, &machine.key.admin().map_err(Wait::ForItself)?)?;
        let regrouped = self.regroup(store, &group, &troubles);
        if let Some(logins) = &mut self.logins {
            logins.apply(store, &machine.logins_file())?;
            self.logins = None;
        }
        if !self.is_announced {
            self.check_ready(store, &group, &troubles)?;
            logging::announce(&banner::text(&machine, store)?);
            notify::send("READY=1\nSTATUS=");
            self.is_announced = true;
            for warning in survey.disagreements(cluster).into_iter().chain(self.mismatch(&group)) {
                log::warn!("{warning}");
            }
        }
        regrouped?;
        self.record_certificate(store, &seeds)?;
        self.grow(store)
    }

    fn send_manager_on(&mut self, errand: Errand) {
        self.errand = errand;
        self.supervisor.send_manager_on(errand);
    }

    /// Has the first peer found a cluster, unless a machine that is no peer has one. All peers are empty, and agree.
    fn found(&mut self, empty_since: Instant, member: &Credentials) -> Result<Wait, Failure> {
        let (peers, has_listened) = (&self.machine.peers, empty_since.elapsed() >= SURVIVORS_DIAL_WITHIN);
        if let Some(name) = survivor(peers, member)? {
            return Ok(only_a_node_has_data(&name));
        }
        if has_listened && self.machine.place.peer.as_ref() == peers.first() {
            self.send_manager_on(Errand::Found);
        }
        Ok(Wait::ForItself("the cluster is being founded".to_owned()))
    }

    /// Decides what follows if no manager that answers knows a group of this machine's cluster.
    fn without_group(&mut self, survey: &Survey, cluster: Option<ClusterId>, troubles: &[String]) -> Wait {
        let own = self.machine.place.peer.clone();
        let Some(cluster) = cluster else {
            let head =
                "no peer that answers has a cluster. A new one is founded once all peers run and agree.";
            return Wait::ForOthers(with_lines(head, troubles));
        };
        if !troubles.is_empty() {
            return Wait::ForOthers(with_lines(
                "no manager that has the state of this cluster answers.",
                troubles,
            ));
        }
        // A manager that names the cluster here has only the table of its node.
        let has_data = || own.clone().filter(|_| self.machine.table(Server::Node).is_some());
        let Some(holder) = survey.managers_of(cluster).into_iter().next().or_else(has_data) else {
            return only_a_node_has_data(&self.machine.place.host);
        };
        if self.machine.settings.may_go_alone && Some(&holder) == own.as_ref() {
            self.send_manager_on(Errand::Alone);
            return Wait::ForItself("the manager is rebuilt from the node's files".to_owned());
        }
        Wait::ForOthers(format!(
            "all managers have lost their directories, but the node on {0} has data, so no cluster is founded. If a \
             disk is only not mounted, mount it and restart. Otherwise restart {0} once with --alone",
            short(&holder)
        ))
    }

    /// Decides what follows if managers answer, but none acts.
    fn without_majority(&mut self, group: &GroupView, troubles: &[String]) -> Wait {
        let is_lost = |it: &&ManagerView| {
            it.why == ManagerView::NEW_DIRECTORY
                || !(it.state.votes() || self.machine.peers.contains(&it.addr))
        };
        let (lost, kept): (Vec<_>, Vec<_>) = group.managers.iter().partition(is_lost);
        let first = kept.iter().map(|it| &it.addr).min().filter(|_| kept.len() <= lost.len());
        let (Some(first), []) = (first, troubles) else {
            let head = "no manager acts, because that takes a majority of them.";
            return Wait::ForOthers(with_lines(head, troubles));
        };
        if self.machine.settings.may_go_alone && Some(first) == self.machine.place.peer.as_ref() {
            self.send_manager_on(Errand::Alone);
            return Wait::ForItself("this machine's manager goes on alone".to_owned());
        }
        let lost: Vec<String> = lost.into_iter().map(|it| it.addr.clone()).collect();
        Wait::ForOthers(format!(
            "the managers of {} have lost their directories, so the cluster has no majority, and changes nothing by \
             itself. If their disks are only not mounted, mount them and restart. Otherwise restart {} once with \
             --alone; writes that only the lost machines had are gone then",
            listed(&lost),
            short(first)
        ))
    }

    /// Makes all peers managers, if this machine's manager is the only one. Any other change of the group is for an
    /// operator, because machines with different lists would otherwise undo each other's changes.
    fn regroup(&self, store: &mut Store, group: &GroupView, troubles: &[String]) -> Result<(), Wait> {
        let (peers, own) = (&self.machine.peers, self.machine.place.peer.as_ref());
        if peers.len() == 1 || !matches!(&group.managers[..], [only] if Some(&only.addr) == own) {
            return Ok(());
        }
        if !troubles.is_empty() {
            return Err(Wait::ForOthers(with_lines(
                "this machine has the only manager until all peers run.",
                troubles,
            )));
        }
        settle(store, peers).map(drop).map_err(Wait::from)
    }

    /// Says what to do if the peers are not the cluster's managers.
    fn mismatch(&self, group: &GroupView) -> Option<String> {
        let mut managers: Vec<String> = group.managers.iter().map(|it| it.addr.clone()).collect();
        managers.sort();
        (managers.len() > 1 && managers != self.machine.peers).then(|| {
            format!(
                "The cluster's managers are {}, but this machine's peers are {}. Correct --peers, or change the \
                 managers: with 'gtstore cluster retire LOST NEW' for a lost machine, and else with 'gtstore cluster \
                 managers'",
                listed(&managers),
                listed(&self.machine.peers)
            )
        })
    }

    /// Checks that the cluster serves, and that another machine could stop now as far as this one is concerned.
    fn check_ready(&self, store: &mut Store, group: &GroupView, troubles: &[String]) -> Result<(), Wait> {
        let own = group.managers.iter().find(|it| Some(&it.addr) == self.machine.place.peer.as_ref());
        if let Some(own) = own.filter(|own| !own.state.votes()) {
            return Err(Wait::ForItself(format!("the manager does not vote yet: {}", own.why)));
        }
        let verdict = probe::ask(&reached_at(self.machine.http(Server::Node)).to_string(), PROBE_TIMEOUT)
            .map_err(|error| Wait::ForItself(format!("the node does not answer: {error}")))?;
        if !verdict.reasons.is_empty() {
            return Err(Wait::ForItself(format!(
                "the node is not ready: {}",
                with_names(store, &verdict.reasons.join("; "))
            )));
        }
        // A node judges by its stored table, although the cluster may have evicted it since.
        let here = Target::Addr(reached_at(self.machine.native(Server::Node)).to_string());
        let own = ask_one(store, here, &survey::status()).map_err(Wait::ForItself)?.observer;
        let status = ask_one(store, Target::Manager, &survey::status()).map_err(Wait::ForItself)?;
        if !status.nodes.iter().any(|row| row.node == own && row.health.is_up()) {
            return Err(Wait::ForItself("the manager does not hear the node; see the node's log".to_owned()));
        }
        // A node also calls itself ready while it only waits for the others to be started.
        let copies = store.table(Target::Manager).map_err(Failure::from)?.usual_n();
        let up = status.nodes.iter().filter(|node| node.health.is_up()).count();
        if !status.serving || up <= usize::from(copies / 2) {
            return Err(Wait::ForOthers(with_lines("too few nodes run for the cluster to serve.", troubles)));
        }
        Ok(())
    }

    /// Has the managers renew a certificate that this machine has signed, so that they have a record of it.
    fn record_certificate(&self, store: &mut Store, managers: &[String]) -> Result<(), Failure> {
        let dir = self.machine.tls_dir(Server::Node);
        let own = certs::certificate_in(&dir).map_err(Failure::error)?.map(|certificate| certificate.id());
        if ask_records(store)?.iter().all(|record| Some(record.id) != own) {
            certs::renew(&dir, managers).map_err(Failure::error)?;
        }
        Ok(())
    }

    /// Raises the keyspaces of a single machine to three copies, once it has peers.
    fn grow(&mut self, store: &mut Store) -> Result<(), Wait> {
        let table = store.table(Target::Manager).map_err(Failure::from)?;
        self.is_growing |=
            table.usual_n() == 1 && self.machine.peers.len() > 1 && !self.machine.settings.has_rep();
        if !self.is_growing {
            return Ok(());
        }
        let single =
            table.keyspaces.iter().filter(|&(&id, it)| table.copies_of(id).now == 1 && !it.is_draining());
        // `default` comes last, because its single copy is what makes a restarted machine go on with this step.
        let names: Vec<&str> = single.rev().map(|(_, keyspace)| keyspace.name.as_str()).collect();
        if names.is_empty() {
            log::info!("the cluster has grown: every key has {GROWN_COPIES} copies");
            return Ok(());
        }
        if table.present().filter(|(_, it)| it.state == MemberState::Normal).count() < GROWN_COPIES.into() {
            return Err(Wait::ForOthers(format!(
                "every key has one copy until {GROWN_COPIES} nodes have joined"
            )));
        }
        copies::set_each(store, &names, GROWN_COPIES)?;
        // A keyspace may have been created meanwhile.
        self.grow(store)
    }
}

fn only_a_node_has_data(name: &str) -> Wait {
    Wait::ForOthers(format!(
        "all peers are empty, but the node {name} has data, so no cluster is founded. If their disks are only not \
         mounted, mount them and restart.\nTo go on from that node, copy its files 'table' and 'access' from node/ to \
         manager/ of one peer, and restart that peer once with --alone.\nTo found a new cluster, stop that node's \
         machine, and then restart all peers."
    ))
}

/// The group as the first of these managers sees it that has joined one. Those before it are removed.
fn find_group(managers: &mut Vec<String>, member: &Credentials) -> Result<Option<GroupView>, Failure> {
    while let Some(first) = managers.get(..1) {
        let group = ask_group(&mut open(first, member)?)?;
        if !group.managers.is_empty() {
            return Ok(Some(group));
        }
        managers.remove(0);
    }
    Ok(None)
}

fn open(managers: &[String], credentials: &Credentials) -> Result<Store, Failure> {
    let options = StoreOptions { addrs: managers.to_vec(), ..StoreOptions::new("") };
    Ok(Store::open_with(options, credentials.clone())?)
}

fn with_lines(head: &str, sentences: &[String]) -> String {
    sentences.iter().fold(head.to_owned(), |text, sentence| format!("{text}\n{sentence}."))
}

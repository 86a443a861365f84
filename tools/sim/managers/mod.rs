//! Simulates groups of one, three and five managers, with real nodes. The managers change, die, and return with old or
//! empty disks.
//!
//! A seed is a series of `episodes`. Meanwhile an operator changes the table, the users and the keyspaces through any
//! manager, and a client writes. The run checks that each version of the managers' state has one successor and each
//! epoch one table, that nothing acknowledged is lost, and that after each episode all managers vote and all changes
//! finish.

mod episodes;
mod work;

use crate::climate::Climate;
use crate::process::ProcId;
use crate::swarm::Setup;
use crate::world::{MANAGER, Outside, World};
use gtstore_engine::testing::{Rng, SimDisk};
use gtstore_manager::group::Bootstrap;
use gtstore_protocol::limits::MANAGERS_MAX;
use gtstore_protocol::mutant::Planted;
use gtstore_protocol::ring::Level;
use gtstore_protocol::wire::group::GroupView;
use work::Work;

const NODES: usize = 3;
const EPISODES: usize = 6;
/// How long a cluster without faults may take to finish its pending changes.
const SETTLE_MS: u64 = 60_000;
/// How often a condition is checked.
const LOOK_MS: u64 = 100;

/// Runs one seed.
///
/// # Errors
/// The guarantee that was violated.
pub fn run_managers(seed: u64, planted: Planted) -> Result<(), String> {
    Run::new(seed, planted).run()
}

/// The events of one seed.
#[must_use]
pub fn managers_journal(seed: u64, planted: Planted) -> Vec<String> {
    let mut run = Run::new(seed, planted);
    run.world.journal = Some(Vec::new());
    let _ = run.run();
    run.world.journal.unwrap_or_default()
}

struct Run {
    world: World,
    rng: Rng,
    work: Work,
    /// Earlier contents of each manager's directory.
    images: Vec<Image>,
}

#[derive(Clone)]
struct Image {
    of: ProcId,
    disk: SimDisk,
    list: Option<bytes::Bytes>,
    /// True if this manager was the only one when the image was taken.
    was_alone: bool,
}

/// The machines on which managers may run.
fn machines() -> impl Iterator<Item = ProcId> {
    (0..MANAGERS_MAX).map(ProcId)
}

impl Run {
    fn new(seed: u64, planted: Planted) -> Self {
        let mut rng = Rng::new(seed);
        let Climate { latency_us, sync_us, clock_skew_ms, .. } = Climate::draw(&mut rng);
        let climate = Climate { latency_us, sync_us, clock_skew_ms, ..Climate::FAIR };
        let mut world =
            World::new(rng.any(), climate, Setup { n: 2, sectors: 4, planted, ..Setup::default() });
        world.is_secure = rng.once_in(2);
        for ProcId(at) in machines() {
            world.add(&if at == 0 { "manager".to_owned() } else { format!("manager{}", at + 1) });
        }
        for _ in 0..NODES {
            world.add_node();
        }
        let work = Work::new(&mut world, &mut rng);
        Self { world, rng, work, images: Vec::new() }
    }

    fn run(&mut self) -> Result<(), String> {
        self.found()?;
        for _ in 0..EPISODES {
            self.group().into_iter().for_each(|proc| self.take_image(proc));
            self.episode()?;
            self.settle()?;
        }
        self.finish_work()
    }

    /// Starts the cluster: as a group of three, with one manager, or with one manager of the older release.
    fn found(&mut self) -> Result<(), String> {
        let (kind, all) = (self.rng.below(3), self.names(&machines().collect::<Vec<_>>()));
        let founders = if kind == 0 { 3 } else { 1 };
        let bootstrap =
            if kind == 0 { Bootstrap::Found(all[..founders].to_vec()) } else { Bootstrap::Unnamed };
        if kind == 2 {
            // A directory of the older release has no access list, so the cluster cannot be secure.
            self.world.is_secure = false;
            self.world.use_old_release(Level::OLDEST);
        }
        self.world.managers.flags.extend(machines().take(founders).map(|proc| (proc, bootstrap.clone())));
        self.settle()?;
        self.world.begin_upgrade(2_000_000);
        self.until("the upgrade does not finish", SETTLE_MS, |run| {
            run.ask_something();
            run.world.is_upgraded()
        })?;
        self.settle()?;
        let bootstrap = Bootstrap::Join(self.names(&[MANAGER]));
        self.world.managers.flags.extend(machines().map(|proc| (proc, bootstrap.clone())));
        Ok(())
    }

    /// Ends all faults, and waits until every member votes and every node has the table.
    fn settle(&mut self) -> Result<(), String> {
        self.world.blocked.clear();
        for proc in self.world.all() {
            self.world.procs[proc.0].disk.set_capacity(None);
            if self.world.procs[proc.0].is_node() || self.world.managers.flags.contains_key(&proc) {
                self.start(proc)?;
            }
        }
        let nodes = self.world.nodes().count();
        self.until("a change is stuck", SETTLE_MS, |run| run.is_steady() && run.world.is_whole(nodes))?;
        self.check_work()
    }

    /// Whether all processes run, and all managers have the same state and see each other as voters.
    fn is_steady(&self) -> bool {
        let Some(acting) = self.view(self.world.manager()).filter(|view| view.is_settled) else {
            return false;
        };
        let agrees = |view: GroupView| view.decree == acting.decree && view.voters() == view.managers.len();
        self.world.all().all(|proc| self.is_awake(proc))
            && self.group().into_iter().all(|proc| self.view(proc).is_some_and(agrees))
    }

    fn until(
        &mut self,
        broken: &str,
        within_ms: u64,
        mut holds: impl FnMut(&mut Self) -> bool,
    ) -> Result<(), String> {
        for _ in 0..within_ms / LOOK_MS {
            self.pass(LOOK_MS)?;
            if holds(self) {
                return Ok(());
            }
        }
        Err(format!("{broken} at {} us: {:?}", self.world.now_us, self.view(self.world.manager())))
    }

    fn pass(&mut self, ms: u64) -> Result<(), String> {
        self.world.order(ms * 1000, Outside::Fault);
        loop {
            match self.world.step() {
                Some(Outside::Fault) => break,
                Some(Outside::Restart(proc)) => self.start(proc)?,
                Some(_) | None => {}
            }
        }
        self.take_replies();
        self.world.fatal.first().cloned().map_or(Ok(()), Err)
    }

    /// Starts a server, unless it runs.
    fn start(&mut self, proc: ProcId) -> Result<(), String> {
        let (process, fresh) = (&mut self.world.procs[proc.0], self.rng.any_u128());
        if process.is_up() {
            return Ok(());
        }
        process.list.draft = None;
        process.disk.set_capacity(None);
        if self.world.is_secure {
            self.world.start_secure(proc, fresh)
        } else {
            self.world.start(proc, fresh)
        }
    }

    fn take_image(&mut self, proc: ProcId) {
        let (process, was_alone) = (&self.world.procs[proc.0], self.group() == [proc]);
        let image = Image {
            of: proc,
            disk: process.disk.synced_alone(),
            list: process.list.durable.clone(),
            was_alone,
        };
        self.images.push(image);
    }

    fn is_awake(&self, proc: ProcId) -> bool {
        self.world.procs[proc.0].paused_until <= self.world.now_us
    }

    fn view(&self, proc: ProcId) -> Option<GroupView> {
        Some(self.world.group_member(proc)?.view(self.world.procs[proc.0].now(self.world.now_us).mono))
    }

    /// The members of the manager group, as the acting manager knows them.
    fn group(&self) -> Vec<ProcId> {
        let managers = self.view(self.world.manager()).unwrap_or_default().managers;
        machines().filter(|&proc| managers.iter().any(|it| it.addr == self.world.name_of(proc))).collect()
    }

    fn names(&self, procs: &[ProcId]) -> Vec<String> {
        procs.iter().map(|&proc| self.world.name_of(proc).to_owned()).collect()
    }
}

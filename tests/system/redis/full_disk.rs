//! A queue that has filled the disks of all its owners is emptied by its consumers.

use super::client::Client;
use super::store::pipeline;
use crate::common::cluster::Cluster;
use crate::common::wait_until;
use crate::faults::small_disk::SmallDisk;

const DISK_BYTES: u64 = 64 << 20;
const JOB_BYTES: usize = 20_000;
const QUEUES: usize = 8;
const CONSUMERS: usize = 24;

/// Pushes numbered jobs until one is refused for lack of space, and returns how many were stored.
fn fill(client: &mut Client) -> usize {
    let is_refused = |&number: &usize| {
        let push = format!("RPUSH queue{} {number:0JOB_BYTES$}", number % QUEUES);
        let reply =
            wait_until("a push", || Some(client.ask(&push)).filter(|it| !it.starts_with("-TRYAGAIN")));
        assert!(!reply.starts_with('-') || reply.starts_with("-OOM"), "{reply}");
        reply.starts_with("-OOM")
    };
    (0..DISK_BYTES as usize / JOB_BYTES).find(is_refused).unwrap()
}

/// Pops in deep pipelines until the queue is empty, and returns the numbers of the jobs.
fn drain(client: &mut Client, queue: usize) -> Vec<usize> {
    let (pops, mut numbers) = (vec![format!("LPOP queue{queue}"); 64], Vec::new());
    wait_until("an empty queue", || {
        let replies = pipeline(client, &pops);
        let failure = replies.iter().find(|reply| reply.starts_with('-') && !reply.starts_with("-TRYAGAIN"));
        assert_eq!(failure, None);
        numbers.extend(replies.iter().filter_map(|reply| reply.trim_matches('"').parse::<usize>().ok()));
        (client.ask(&format!("LLEN queue{queue}")) == "0").then_some(())
    });
    numbers
}

#[test(busy)]
fn pipelined_pops_leave_compaction_the_space_that_it_needs() {
    let Some(disks) = (0..3).map(|_| SmallDisk::tmpfs(DISK_BYTES)).collect::<Option<Vec<_>>>() else {
        return;
    };
    let mut cluster = Cluster::new(0, 3);
    for disk in &disks {
        cluster.add_node_in(&disk.node_dir(), &[]);
    }
    cluster.settle();
    let mut producer = Client::of(&mut cluster.nodes[0]);
    let pushed = fill(&mut producer);

    let consumers: Vec<Client> = (0..CONSUMERS).map(|at| Client::of(&mut cluster.nodes[at % 3])).collect();
    let mut popped: Vec<usize> = std::thread::scope(|scope| {
        let spawn = |(at, mut client)| scope.spawn(move || drain(&mut client, at % QUEUES));
        let threads: Vec<_> = consumers.into_iter().enumerate().map(spawn).collect();
        threads.into_iter().flat_map(|thread| thread.join().unwrap()).collect()
    });
    popped.sort_unstable();
    assert_eq!(popped, Vec::from_iter(0..pushed));
    wait_until("room", || (producer.ask("SET again 1") == "OK").then_some(()));
}

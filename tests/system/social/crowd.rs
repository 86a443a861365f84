//! 200 simulated people use two copies of the program while nodes are killed and new ones join.
//!
//! `GTSTORE_SOCIAL_SECONDS=300` makes it last five minutes.

use super::{Social, contents};
use crate::common::cluster::Cluster;
use crate::common::gate::stopwatch;
use crate::common::{Stop, from_env, wait_out, wait_until};
use gtstore::client::{ErrorKind, Store};
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

const PEOPLE: u64 = 200;
/// Two people want each name.
const NAMES: u64 = PEOPLE / 2;
/// A person pauses this long between two actions, on average.
const PAUSE_MS: u64 = 1000;
/// The cluster grows from four nodes to this many.
const NODES_MAX: usize = 8;

#[derive(Default)]
struct Counts {
    signed_up: AtomicU64,
    names_refused: AtomicU64,
    posted: AtomicU64,
    deleted: AtomicU64,
    left: AtomicU64,
    repeated: AtomicU64,
}

/// One person, and what the program has acknowledged to it.
struct Person<'a> {
    copies: &'a [Social; 2],
    counts: &'a Counts,
    number: u64,
    random: u64,
    user: String,
    name: String,
    posts: Vec<String>,
}

fn text_of(post: &str) -> String {
    format!("the text of {post}")
}

impl Person<'_> {
    fn below(&mut self, bound: u64) -> u64 {
        self.random =
            self.random.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (self.random >> 33) % bound
    }

    /// Sends a request to either copy until it is decided. One response in ten is taken to be lost.
    fn send(&mut self, path: &str, body: &Value) -> (u16, Value) {
        loop {
            let response = wait_until(path, || {
                let response = self.copies[self.below(2) as usize].send(path, body);
                self.counts.repeated.fetch_add(u64::from(response.0 == 503), Relaxed);
                (response.0 != 503).then_some(response)
            });
            if self.below(10) > 0 {
                return response;
            }
        }
    }

    #[track_caller]
    fn expect(&mut self, statuses: &[u16], path: &str, body: &Value) -> Value {
        let (status, reply) = self.send(path, body);
        assert!(statuses.contains(&status), "{path} {body}: {status} {reply}");
        reply
    }

    fn sign_up(&mut self, user: String) {
        (self.user, self.posts) = (user, Vec::new());
        for choice in 0.. {
            let word = if self.number < NAMES { "Person" } else { "PERSON" };
            self.name = format!("{word} {}/{choice}", self.number % NAMES);
            let body = json!({ "userId": self.user, "userName": self.name });
            if self.expect(&[200, 409], "/addUser", &body)["error"].is_null() {
                break;
            }
            self.counts.names_refused.fetch_add(1, Relaxed);
        }
        self.counts.signed_up.fetch_add(1, Relaxed);
    }

    fn live(&mut self, stop: &Stop) {
        self.sign_up(format!("user_{}", self.number));
        for step in 1.. {
            wait_out(Duration::from_millis(self.below(2 * PAUSE_MS)));
            if stop.is_set() {
                return;
            }
            let (user, new_id) = (self.user.clone(), step * PEOPLE + self.number);
            match self.below(200) {
                0 => {
                    self.expect(&[204], "/deleteUser", &json!({ "id": user }));
                    self.counts.left.fetch_add(1, Relaxed);
                    self.sign_up(format!("user_{new_id}"));
                }
                1..40 if !self.posts.is_empty() => {
                    let at = self.below(self.posts.len() as u64) as usize;
                    let post = self.posts.remove(at);
                    self.expect(&[200], "/deletePost", &json!({ "userId": user, "postId": post }));
                    self.counts.deleted.fetch_add(1, Relaxed);
                }
                40..50 => {
                    let other = format!("user_{}", (self.number + 1 + self.below(10)) % PEOPLE);
                    let path = if self.below(3) == 0 { "/unfollow" } else { "/follow" };
                    self.expect(&[200, 404], path, &json!({ "userId": user, "otherId": other }));
                }
                50..65 => {
                    let reply = self.expect(&[200], &format!("/timeline?userId={user}"), &Value::Null);
                    for post in reply["posts"].as_array().unwrap() {
                        assert_eq!(post["postContent"], text_of(post["postId"].as_str().unwrap()));
                    }
                }
                65..80 => {
                    let reply = self.expect(&[200], &format!("/allUserPosts?userId={user}"), &Value::Null);
                    let posts = reply["posts"]
                        .as_array()
                        .unwrap()
                        .iter()
                        .map(|post| post["postId"].as_str().unwrap());
                    assert_eq!(posts.collect::<Vec<_>>(), self.posts, "the posts of {user}");
                }
                _ => {
                    let post = format!("post_{new_id}");
                    let body = json!({ "userId": user, "postId": post, "postContent": text_of(&post) });
                    self.expect(&[200], "/addPost", &body);
                    self.posts.push(post);
                    self.counts.posted.fetch_add(1, Relaxed);
                }
            }
        }
    }
}

fn ids(list: &str) -> Vec<&str> {
    list.split_terminator(',').collect()
}

/// Reads a user's list and its newest posts at one instant. Returns the number of posts that were whole or gone.
fn check_instant(store: &mut Store, user: &str) -> Result<usize, gtstore::client::Error> {
    let list_key = format!("{user}_posts");
    let text =
        |value: Option<&gtstore::client::Bytes>| String::from_utf8(value.cloned().unwrap_or_default().into());
    let earlier = text(store.get(&list_key)?.value()).unwrap();
    let posts: Vec<_> = ids(&earlier).into_iter().rev().take(20).collect();
    let keys = posts.iter().flat_map(|post| [(*post).to_owned(), format!("{post}_author")]);
    let values = store.get_all(keys.chain([list_key]))?;
    let list = text(values.last().unwrap().as_ref()).unwrap();
    for (post, pair) in posts.iter().zip(values.chunks(2)) {
        let is_listed = ids(&list).contains(post);
        assert_eq!([pair[0].is_some(), pair[1].is_some()], [is_listed; 2], "{post} is half deleted");
    }
    Ok(posts.len())
}

/// The store must hold exactly what was acknowledged.
fn check_end(mut stored: BTreeMap<String, String>, people: &[Person<'_>]) {
    let names: BTreeSet<_> = people.iter().map(|person| person.name.to_lowercase()).collect();
    assert_eq!(names.len(), people.len(), "a name was given twice");
    let mut take = |key: &str| stored.remove(key).unwrap_or_default();
    let (all_users, mut users) = (take("all_users"), Vec::new());
    let (mut follows, mut followed) = (BTreeSet::new(), BTreeSet::new());
    for Person { user, name, posts, .. } in people {
        assert_eq!(take(user), *name);
        assert_eq!(ids(&take(&format!("{user}_posts"))), *posts);
        for post in posts {
            assert_eq!((take(post), &take(&format!("{post}_author"))), (text_of(post), user));
        }
        follows.extend(ids(&take(&format!("{user}_follows"))).iter().map(|other| format!("{user} {other}")));
        followed
            .extend(ids(&take(&format!("{user}_followers"))).iter().map(|other| format!("{other} {user}")));
        users.push(user.as_str());
    }
    let mut listed = ids(&all_users);
    listed.sort_unstable();
    users.sort_unstable();
    assert_eq!(listed, users);
    assert_eq!(follows, followed);
    assert_eq!(stored, BTreeMap::new(), "keys of deleted posts or users are left");
}

#[test(busy)]
fn names_stay_unique_and_posts_whole_while_nodes_die_and_join() {
    let length = Duration::from_secs(from_env("GTSTORE_SOCIAL_SECONDS").unwrap_or(3));
    let mut cluster = Cluster::new(4, 3);
    let copies = [Social::start(&cluster, &[]), Social::start(&cluster, &[])];
    let (counts, stop, mut store) = (Counts::default(), Stop::default(), cluster.store_in("sharded", 0));
    let (user, name, posts) = (String::new(), String::new(), Vec::new());
    let person = |number| {
        let (user, name, posts) = (user.clone(), name.clone(), posts.clone());
        Person { copies: &copies, counts: &counts, number, random: number, user, name, posts }
    };
    let mut people: Vec<_> = (0..PEOPLE).map(person).collect();
    let (start, mut kills, mut seen_whole) = (stopwatch(), 0, 0);
    std::thread::scope(|scope| {
        let _guard = stop.guard();
        for person in &mut people {
            scope.spawn(|| person.live(&stop));
        }
        scope.spawn(|| {
            for number in (0..PEOPLE).cycle().take_while(|_| !stop.is_set()) {
                match check_instant(&mut store, &format!("user_{number}")) {
                    Ok(posts) => seen_whole += posts,
                    Err(error) => assert_ne!(error.kind, ErrorKind::Usage, "{error}"),
                }
                wait_out(Duration::from_millis(20));
            }
        });
        let wait_for_posts = || {
            let before = counts.posted.load(Relaxed);
            wait_until("more posts", || (counts.posted.load(Relaxed) > before + PEOPLE / 2).then_some(()));
        };
        while kills == 0 || start.elapsed() < length {
            wait_for_posts();
            let victim = kills % cluster.nodes.len();
            cluster.nodes[victim].kill();
            kills += 1;
            wait_for_posts();
            cluster.start_node(victim);
            // Joins are spread over the trial.
            let joined = cluster.nodes.len() - 4;
            if cluster.nodes.len() < NODES_MAX && start.elapsed() > length * joined as u32 / 4 {
                cluster.add_node(&[]);
            }
            cluster.settle();
        }
    });
    check_end(contents(&mut cluster.store_in("sharded", 0)), &people);
    let Counts { signed_up, names_refused, posted, deleted, left, repeated } = &counts;
    println!(
        "{PEOPLE} people for {:.0?}, {kills} nodes killed, {} joined: {signed_up:?} sign-ups, {names_refused:?} names \
         refused, {posted:?} posts, {deleted:?} deleted, {left:?} users deleted, {repeated:?} requests repeated after \
         503, {seen_whole} posts checked meanwhile",
        start.elapsed(),
        cluster.nodes.len() - 4,
    );
    assert!(names_refused.load(Relaxed) >= NAMES && seen_whole > 0);
}

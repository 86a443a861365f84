//! The made-up users and posts of `--seed`.

use crate::network::{ALL_USERS, Network, author_of, followers_of, follows_of, joined, posts_of};
use gtstore::client::{Comparison, Error, Op, Transaction};

const USERS: [(&str, &str); 3] =
    [("user_1", "Otter (sample)"), ("user_2", "Heron (sample)"), ("user_3", "Badger (sample)")];

/// The author and text of each sample post, oldest first.
const POSTS: [(&str, &str); 6] = [
    ("user_3", "Dug a second exit today. One should never have a single point of failure."),
    ("user_2", "Stood in the river for four hours. Caught one fish. Would stand again."),
    ("user_1", "I keep my favourite stone in three places, in case I lose two."),
    ("user_3", "Leaving? \"Your data\" erases you from every node's files, with a receipt."),
    ("user_2", "Kill one of this post's nodes. Its number turns red, and the post stays."),
    ("user_1", "Welcome! The numbers under a post are the storage nodes that hold a copy of it."),
];

/// Adds all samples at once, unless `all_users` exists. So samples that were deleted do not come back.
pub fn add(network: &Network) -> Result<(), Error> {
    let mut all = Transaction::new().when(Comparison::absent(ALL_USERS));
    for (user, name) in USERS {
        let others = USERS.iter().filter(|other| other.0 != user).map(|other| other.0.to_owned());
        let others = joined(&others.collect::<Vec<_>>());
        all = all
            .then(Op::put(user, name))
            .then(Op::append(ALL_USERS, format!("{user},")))
            .then(Op::put(follows_of(user), others.as_str()))
            .then(Op::put(followers_of(user), others));
    }
    for (number, (user, text)) in (1..).zip(POSTS) {
        let post = format!("post_{number}");
        all = all
            .when(Comparison::absent(&post))
            .then(Op::put(&post, text))
            .then(Op::put(author_of(&post), user))
            .then(Op::append(posts_of(user), format!("{post},")));
    }
    network.store.with(|store| store.commit(all)).map(drop)
}

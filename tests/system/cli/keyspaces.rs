//! `keyspace set`, `rename` and `delete`.

use super::Dev;

#[test]
fn a_keyspace_is_changed_renamed_and_deleted_and_each_refusal_says_why() {
    let dev = Dev::start(1, 1, None);
    dev.ends("keyspace create carts", 0, "");
    dev.ends("put k v -k carts", 0, "");
    assert_eq!(
        dev.ends("keyspace set carts --durability os", 0, ""),
        "OK, keyspace carts (n 1, r 1, w 1, lww, os)"
    );
    dev.ends("keyspace set carts", 2, "say what to change");
    dev.ends("keyspace set carts -w 2", 2, "--w takes 1 to 1");
    dev.ends("keyspace set carts --n 2", 1, "2 copies need 2 nodes");
    dev.ends("keyspace set carts --n 2 -w 3", 2, "--w takes 1 to 2");
    dev.ends("cluster copies 8", 2, "1 to 7 copies");
    for fixed in ["--conflict siblings", "--durability memory", "--strong"] {
        dev.ends(&format!("keyspace set carts {fixed}"), 2, "gtstore export");
    }
    dev.ends("keyspace rename carts default", 6, "exists");
    dev.ends("keyspace rename carts baskets", 0, "");
    dev.ends("get k -k carts", 2, "no keyspace");
    dev.ends("keyspace delete basket --yes", 2, "did you mean");
    dev.ends("keyspace delete default --yes", 2, "cannot be deleted");
    dev.ends("keyspace delete baskets", 2, "add --yes");
    assert_eq!(dev.ends("get k -k baskets -o plain", 0, ""), "v");
    assert_eq!(dev.ends("keyspace delete baskets --yes", 0, ""), "OK, deleted keyspace baskets");
    dev.ends("keyspace create baskets", 0, "");
    assert_eq!(dev.ends("keys -k baskets -o plain", 0, ""), "");
}

#[test]
fn use_chooses_the_keyspace_of_later_lines_and_a_wrong_one_ends_a_script() {
    let dev = Dev::start(1, 1, None);
    dev.ok(&["keyspace", "create", "accounts"]);
    let script =
        "use\nuse accounts\nuse\nput a 1\nput b 2 -k default\nput c 3\nuse defualt\ndel --all --yes\n";
    let output = super::run(dev.manager(), &["shell"], script.as_bytes());
    let said = super::text(&output.stderr);
    assert!(super::code(&output) == 2 && said.contains("did you mean 'default'?"), "{output:?}");
    assert!(output.stdout.starts_with(b"default\naccounts\n"), "{output:?}");
    assert_eq!([dev.ok(&["keys", "-k", "accounts"]), dev.ok(&["keys"])], ["a\nc\n", "b\n"]);

    let dir = tempfile::tempdir().unwrap();
    let mut terminal =
        super::terminal::Terminal::of(&format!("gtstore -m {} shell", dev.manager()), dir.path());
    terminal.shows("gtstore> ");
    terminal.types("use acc\t\r");
    terminal.shows("gtstore:accounts> ");
}

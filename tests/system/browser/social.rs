//! Every page of the social network. Pictures of them are left in `target/tmp/social/`.

use super::{SCREENS, browser, driver::Browser, number};
use crate::common::cluster::Cluster;
use crate::common::wait_until;
use crate::social::{Social, prompt};
use std::path::Path;

const NAME: &str = "<i>Ann</i> & co";
const MARKUP: &str = "<img src=x onerror=alert(1)><script>alert(2)</script>";
const FAREWELL: &str = "That was all from me.";
/// The first new post reaches the server, and its response is lost.
const LOSE_A_RESPONSE: &str = "const ask = window.fetch;\
    window.fetch = async (path, options) => {\
      const response = await ask(path, options);\
      if (path === 'addPost' && !window.isLost) { window.isLost = true; throw new TypeError('lost'); }\
      return response;\
    }";

/// Waits for a text, checks that the page fits every screen, and leaves its pictures: the phone's is dark.
fn see(browser: &Browser, picture: &str, text: &str) {
    browser.wait_for("main", text);
    let dir = Path::new(env!("CARGO_TARGET_TMPDIR")).join("social");
    std::fs::create_dir_all(&dir).unwrap();
    for (screen, width, height) in SCREENS.into_iter().rev() {
        browser.resize(width, height);
        browser.prefer_dark(screen == "phone");
        let page_width = browser.run("return document.documentElement.scrollWidth", &[]);
        assert_eq!(page_width, width, "{picture} on a {screen}");
        browser.photograph(&dir.join(format!("{picture}-{screen}.png")));
    }
}

fn enter_name(browser: &Browser, name: &str, button: &str) {
    browser.wait_for("form button", button);
    browser.fill("//input", name);
    browser.press(button);
}

fn wait_until_gone(browser: &Browser, text: &str) {
    wait_until(&format!("the end of {text:?}"), || (!browser.text("main").contains(text)).then_some(()));
}

/// Whether any file below a directory has this text.
fn holds(dir: &Path, text: &str) -> bool {
    std::fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path()).any(|path| {
        let has_text = |bytes: Vec<u8>| String::from_utf8_lossy(&bytes).contains(text);
        if path.is_dir() { holds(&path, text) } else { std::fs::read(&path).is_ok_and(has_text) }
    })
}

#[test(busy)]
fn a_visitor_goes_through_every_page_and_leaves_no_trace() {
    let Some(browser) = browser() else { return };
    let mut cluster = Cluster::new(4, 3);
    let social = Social::start(&cluster, &["--seed"]);
    browser.open(&format!("http://{}/", social.port.addr()));
    see(&browser, "sign-in", "Badger (sample)");
    assert!(browser.text("main").contains("without passwords"));

    browser.press("Sign up");
    enter_name(&browser, "otter (SAMPLE)", "Join");
    browser.wait_for("#notice", "is taken");
    see(&browser, "sign-up", "nobody else has");
    enter_name(&browser, NAME, "Join");
    browser.wait_for("main", "Follow somebody");
    browser.press("Sign out");
    enter_name(&browser, &NAME.to_uppercase(), "Continue");
    browser.wait_for("main", "Follow somebody");

    browser.press("All users");
    browser.press("Follow");
    see(&browser, "users", "Unfollow");
    browser.press("Otter (sample)");
    see(&browser, "user", "2 posts · 3 followers");

    browser.press("Timeline");
    browser.wait_for("main", "my favourite stone");
    browser.run(LOSE_A_RESPONSE, &[]);
    let victim = number(&cluster, &cluster.nodes[0]);
    cluster.nodes[0].kill();
    browser.fill("//textarea", MARKUP);
    browser.press("Post");
    wait_until("an empty form", || {
        (browser.run("return document.querySelector('textarea').value", &[]) == "").then_some(())
    });
    prompt(&cluster, &format!("put post_77 from the prompt {} user_1\n", "o".repeat(80)));
    browser.wait_for("#verdict", "1 of 4 down");
    browser.wait_for("main .node.down", &victim.to_string());
    see(&browser, "timeline", "from the prompt");
    assert_eq!(browser.text("main").matches(MARKUP).count(), 1);
    assert_eq!(browser.run("return document.querySelectorAll('main :is(i, img, script)').length", &[]), 0);

    browser.press("Your data");
    see(&browser, "data", "Delete my information");
    let link = browser.run("return document.querySelector('a[download]').getAttribute('href')", &[]);
    let data = social.get(&format!("/{}", link.as_str().unwrap()));
    assert_eq!(
        [&data["userName"], &data["posts"][0]["postContent"], &data["follows"][0]],
        [NAME, MARKUP, "user_1"]
    );

    browser.press("Timeline");
    browser.press("Delete");
    wait_until_gone(&browser, MARKUP);
    browser.fill("//textarea", FAREWELL);
    browser.press("Post");
    browser.wait_for("article", FAREWELL);
    browser.press("All users");
    browser.press("Unfollow");
    wait_until_gone(&browser, "Unfollow");
    browser.press("Follow");
    browser.wait_for("main", "Unfollow");

    let mut errors = browser.errors();
    // The name that was taken, and requests that met the dying node.
    errors.retain(|error| !error.contains("status of 409") && !error.contains("status of 503"));
    assert_eq!(errors, [""; 0]);

    let traces = [NAME, MARKUP, FAREWELL, data["userId"].as_str().unwrap()];
    let on_disk = |cluster: &Cluster| traces.map(|text| holds(&cluster.path(""), text));
    assert_eq!(on_disk(&cluster), [true; 4]);
    browser.press("Your data");
    browser.press("This cannot be undone");
    browser.press("Erase me");
    see(&browser, "erasing", &format!("node {victim}"));
    assert!(!social.get("/getAllUsers").to_string().contains(NAME));
    let _social = social.crash(&cluster);
    cluster.start_node(0);
    browser.wait_for(".now", "Remove the list");
    see(&browser, "erased", "does not reach");
    assert_eq!(on_disk(&cluster), [false; 4]);
    assert!(holds(&cluster.path(""), "my favourite stone"));
}

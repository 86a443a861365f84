// The pages of the social network. What users have typed enters them only as text nodes, never as HTML.

/** @typedef {{shard: number, nodes: number[], writtenMs: number | null}} Placed */
/** @typedef {Placed & {userId: string, userName: string}} User */
/** @typedef {User & {follows: string[], followers: string[]}} Profile */
/** @typedef {User & {postId: string, postContent: string}} Post */
/** @typedef {{node: number, address: string, up: boolean, shards: number}} StorageNode */
/** @typedef {Node | string} Child */
/** A page has a fixed top. Below it is what `load` returns, which is called again at each refresh.
 * @typedef {{top: Child[], load?: () => Promise<Child[]>}} Page */

const REFRESH_MS = 2000;
/** The minimum time between two reloads that are caused by changes. */
const LIVE_MS = 200;
const TRIES = 4;

/** The id of the user who is signed in, or "". Each tab has its own. */
const me = () => sessionStorage.getItem("user") || "";
/** @type {StorageNode[]} */
let storageNodes = [];
/** Loads the present page's data again. */
let refresh = async () => {};

// Requests

/** A GET, or with a body a POST. Throws an error with the response's `status`, if there was a response.
 * @param {string} path @param {object} [body] @returns {Promise<any>} */
async function ask(path, body) {
  const post = { method: "POST", headers: { "Content-Type": "application/json" }, body: JSON.stringify(body) };
  const response = await fetch(path, body && post);
  const reply = await response.json();
  if (!response.ok) throw Object.assign(new Error(reply.error), { status: response.status });
  return reply;
}

/** Whether a request that failed with this error may have been applied, or may succeed later.
 * @param {any} error */
const isPassing = (error) => !error.status || error.status === 503;

/** Sends a change until its outcome is known. Its ids stay the same, so it is applied once.
 * @param {string} path @param {object} body */
async function change(path, body) {
  for (let tries = 1; ; tries++) {
    try {
      return await ask(path, body);
    } catch (error) {
      if (!isPassing(error) || tries === TRIES) throw error;
      await new Promise((resolve) => setTimeout(resolve, 500 * tries));
    }
  }
}

/** @param {string} kind */
const newId = (kind) => `${kind}_${crypto.getRandomValues(new Uint32Array(2)).join("")}`;

// Parts of pages

/** @template {keyof HTMLElementTagNameMap} T
 * @param {T} tag @param {Partial<HTMLElementTagNameMap[T]>} properties @param {Child[]} children */
function h(tag, properties, ...children) {
  const element = Object.assign(document.createElement(tag), properties);
  element.append(...children);
  return element;
}

/** @param {string} selector */
const find = (selector) => /** @type {HTMLElement} */ (document.querySelector(selector));
/** @param {string} className @param {Child[]} children */
const box = (className, ...children) => h("div", { className }, ...children);
/** @param {Child[]} children */
const note = (...children) => h("p", { className: "note" }, ...children);
/** @param {number} count @param {string} noun */
const counted = (count, noun) => `${count} ${noun}${count === 1 ? "" : "s"}`;

/** Replaces only the children that differ, so that focus and selections stay.
 * @param {HTMLElement} parent @param {Child[]} children */
function show(parent, children) {
  const fresh = [...h("div", {}, ...children).childNodes];
  fresh.forEach((child, at) => {
    const old = parent.childNodes[at];
    if (!old) parent.append(child);
    else if (!old.isEqualNode(child)) old.replaceWith(child);
  });
  [...parent.childNodes].slice(fresh.length).forEach((old) => old.remove());
}

/** A button that is disabled while its action runs, and reports its failure.
 * @param {string} label @param {string} className @param {() => Promise<unknown> | void} action */
function button(label, className, action) {
  const element = h("button", { className }, label);
  async function run() {
    find("#notice").textContent = "";
    try {
      await action();
      await refresh();
    } catch (error) {
      const unknown = "No answer, so this may or may not be done. Trying again is safe.";
      find("#notice").textContent = isPassing(error) ? unknown : /** @type {Error} */ (error).message;
    }
  }
  element.onclick = (event) => {
    event.preventDefault();
    if (element.form && !element.form.reportValidity()) return;
    element.disabled = true;
    run().then(() => (element.disabled = false));
  };
  return element;
}

/** @param {number} number */
function nodeBadge(number) {
  const isDown = storageNodes.some(({ node, up }) => node === number && !up);
  const title = `Node ${number} is ${isDown ? "down" : "up"}`;
  return h("span", { className: isDown ? "node down" : "node", title }, `${number}`);
}

/** @param {string} key @param {Placed} placed */
function place(key, { shard, nodes }) {
  const where = h("span", { title: `The key ${key}` }, `shard ${shard} on`);
  return box("place", where, ...[...nodes].sort((a, b) => a - b).map(nodeBadge));
}

/** @param {User} user */
function avatar({ userId, userName }) {
  const element = box("avatar", ([...userName][0] || "?").toUpperCase());
  element.style.setProperty("--hue", `${(Number(userId.replace(/\D/g, "").slice(-6)) * 137) % 360}`);
  return element;
}

/** @param {User} user */
const nameLink = (user) => h("a", { className: "name", href: `#user/${user.userId}`, dir: "auto" }, user.userName);

/** @param {number} ms */
function age(ms) {
  const minutes = Math.floor((Date.now() - ms) / 60000);
  if (minutes < 60) return minutes < 1 ? "just now" : `${minutes} min ago`;
  return minutes < 24 * 60 ? `${Math.floor(minutes / 60)} h ago` : new Date(ms).toLocaleDateString();
}

/** @param {Post} post */
function postCard(post) {
  const { userId, postId } = post;
  const remove = button("Delete", "quiet", () => change("deletePost", { userId, postId }));
  return h("article", { className: "card item" }, avatar(post), box("body",
    box("row", nameLink(post), h("time", {}, post.writtenMs ? age(post.writtenMs) : "")),
    h("p", { className: "text", dir: "auto" }, post.postContent),
    box("row", place(postId, post), userId === me() ? remove : "")));
}

/** @param {User} user @param {Child} action @param {Child[]} more */
const userCard = (user, action, ...more) => h("article", { className: "card item user" },
  avatar(user), box("body", nameLink(user), ...more, place(user.userId, user)), action);

/** @param {User} user @param {boolean} isFollowed */
function followButton(user, isFollowed) {
  if (!me() || user.userId === me()) return me() && note("you");
  const ids = { userId: me(), otherId: user.userId };
  return isFollowed
    ? button("Unfollow", "plain", () => change("unfollow", ids))
    : button("Follow", "", () => change("follow", ids));
}

/** The user who is signed in. One that was deleted elsewhere is signed out. @returns {Promise<Profile>} */
const myProfile = () => ask(`user?userId=${me()}`).catch((error) => {
  if (error.status === 404) signIn("");
  throw error;
});

/** @returns {Promise<User[]>} */
const allUsers = async () => (await ask("getAllUsers")).users;

/** @param {string} userId "" signs out @param {string} [page] */
function signIn(userId, page = userId ? "timeline" : "signin") {
  sessionStorage.setItem("user", userId);
  history.pushState(null, "", `#${page}`);
  openPage();
}

/** @param {string} title @param {Child[]} lead @param {string} label @param {(name: string) => Promise<void>} action */
function nameForm(title, lead, label, action) {
  const name = h("input", { id: "name", required: true, maxLength: 40, autocomplete: "off", dir: "auto" });
  return h("form", { className: "card" },
    h("h1", {}, title),
    h("p", {}, ...lead),
    h("label", { htmlFor: "name" }, "Your name"),
    box("row", name, button(label, "", () => action(name.value.trim().replace(/\s+/g, " ")))),
    note("This is a demonstration without passwords. Anybody who reaches it can sign in as you, "
      + "and read or delete all that you write."));
}

// Pages

/** @returns {Page} */
function signUpPage() {
  const userId = newId("user");
  const lead = ["All you need is a name that nobody else has."];
  return { top: [nameForm("Sign up", lead, "Join", async (userName) => {
    await change("addUser", { userId, userName });
    signIn(userId);
  })] };
}

/** @returns {Page} */
function signInPage() {
  const lead = ["A small social network that stays up while its servers die. ",
    h("a", { href: "#signup" }, "New here?")];
  const form = nameForm("Sign in", lead, "Continue", async (name) => {
    const user = (await allUsers()).find(({ userName }) => userName.toLowerCase() === name.toLowerCase());
    if (user) signIn(user.userId);
    else find("#notice").textContent = `Nobody is called ${name}. Sign up first.`;
  });
  return { top: [form], load: async () => (await allUsers()).slice(0, 5).map((user) =>
    userCard(user, button("Be this user", "plain", () => signIn(user.userId)))) };
}

/** @returns {Page} */
function timelinePage() {
  const text = h("textarea", { required: true, maxLength: 500, rows: 3, placeholder: "What's new?", dir: "auto" });
  text.setAttribute("aria-label", "Your post");
  // The id belongs to the text: pressing Post again after a failure makes no second post.
  let postId = newId("post");
  text.oninput = () => (postId = newId("post"));
  const send = button("Post", "", () => {
    const post = { userId: me(), postId, postContent: text.value };
    return change("addPost", post).then(() => {
      if (postId === post.postId) text.value = "";
    });
  });
  const who = h("span", { className: "note" });
  return {
    top: [h("form", { className: "card" }, text, box("row", who, send))],
    async load() {
      const [profile, { posts }] = await Promise.all([myProfile(), ask(`timeline?userId=${me()}`)]);
      show(who, ["as ", nameLink(profile)]);
      const hint = box("empty", h("a", { href: "#users" }, "Follow somebody"), " to see their posts here.");
      return [...posts.map(postCard), profile.follows.length ? "" : hint];
    },
  };
}

/** @returns {Page} */
function usersPage() {
  return { top: [h("h1", {}, "All users")], async load() {
    const [users, follows] = [await allUsers(), me() ? (await myProfile()).follows : []];
    const cards = users.map((user) => userCard(user, followButton(user, follows.includes(user.userId))));
    return cards.length ? cards : [box("empty", "Nobody has signed up yet.")];
  } };
}

/** @param {string} userId @returns {Page} */
function userPage(userId) {
  return { top: [], async load() {
    /** @type {Profile & {posts: Post[]}} */
    const user = await ask(`myData?userId=${userId}`);
    const counts = note([counted(user.posts.length, "post"), counted(user.followers.length, "follower"),
      `follows ${user.follows.length}`].join(" · "));
    const posts = user.posts.reverse().map((post) => postCard({ ...post, userId, userName: user.userName }));
    return [userCard(user, followButton(user, user.followers.includes(me())), counts), ...posts];
  } };
}

/** @returns {Page} */
function dataPage() {
  const download = h("a", { className: "button plain", href: `myData?userId=${me()}`, download: "my-data.json" },
    "Send me my data");
  const erasureId = newId("erasure");
  const erase = button("Erase me", "danger", async () => {
    await change("eraseUser", { userId: me(), erasureId });
    signIn("", `erasure/${erasureId}`);
  });
  return { top: [
    h("h1", {}, "Your data"),
    box("card", h("h2", {}, "Take a copy"),
      h("p", {}, "Your name, your posts, whom you follow and who follows you, as one JSON file."), download),
    h("form", { className: "card" }, h("h2", {}, "Delete my information"),
      h("p", {}, "Your account and posts disappear at once. Then every storage node rewrites its files without "
        + "them, and you get a receipt."),
      h("label", { className: "check" }, h("input", { type: "checkbox", required: true }), "This cannot be undone"),
      erase),
  ] };
}

/** @param {string} erasureId @returns {Page} */
function erasurePage(erasureId) {
  const steps = ["Delete the account and its posts", "Remove them from every node's files",
    "Remove the list of what was to be erased"];
  return { top: [], async load() {
    const { stepsDone, progress, receipt } = await ask(`erasure?erasureId=${erasureId}`);
    const isDone = stepsDone === steps.length;
    const items = steps.map((step, at) => h("li", { className: at < stepsDone ? "done" : at > stepsDone ? "" : "now" },
      step, at === stepsDone ? note(progress) : ""));
    return [
      box("card", h("h1", {}, isDone ? "You are erased" : "Erasing you"), h("ol", {}, ...items),
        note(isDone ? "The receipt stays at this address for 30 days." : "This goes on if you close the page.")),
      isDone ? box("card", h("h2", {}, "Receipt"), h("pre", {}, receipt)) : "",
    ];
  } };
}

// The frame

/** @type {Map<string, (id: string) => Page>} */
const PAGES = new Map([["signin", signInPage], ["signup", signUpPage], ["timeline", timelinePage],
  ["users", usersPage], ["user", userPage], ["data", dataPage], ["erasure", erasurePage]]);

function openPage() {
  const [wanted, id = ""] = location.hash.slice(1).split("/");
  const isOpen = PAGES.has(wanted) && (me() || !["timeline", "data"].includes(wanted));
  const name = isOpen ? wanted : me() ? "timeline" : "signin";
  const links = me() ? { timeline: "Timeline", users: "All users", data: "Your data" }
    : { signin: "Sign in", signup: "Sign up", users: "All users" };
  const tabs = Object.entries(links).map(([to, label]) =>
    h("a", { href: `#${to}`, className: to === name ? "here" : "" }, label));
  find("nav").replaceChildren(...tabs, me() && button("Sign out", "quiet", () => signIn("")));

  const page = (PAGES.get(name) || signInPage)(encodeURIComponent(id));
  const [trouble, list] = [box("trouble"), box("list")];
  find("main").replaceChildren(...page.top, trouble, list);
  find("#notice").textContent = "";
  let latest = 0;
  refresh = async () => {
    const mine = ++latest;
    try {
      const children = page.load ? await page.load() : [];
      if (mine !== latest) return;
      show(list, children);
      show(trouble, []);
    } catch (error) {
      const { message } = /** @type {Error} */ (error);
      if (!isPassing(error)) show(list, []);
      show(trouble, isPassing(error) ? ["This page is out of date, and keeps trying.", note(message)] : [message]);
    }
  };
  refresh();
}

async function showNodes() {
  try {
    storageNodes = (await ask("query")).nodes;
  } catch (error) {
    find("#verdict").textContent = "No answer";
    return;
  }
  show(find("#nodes"), storageNodes.map(({ node, address, up, shards }) => h("li", {}, nodeBadge(node),
    h("span", { className: "wide" }, address, h("small", {}, up ? counted(shards, "shard") : "down")))));
  // Update the badges in place: the page may be unable to reload, and should still show which nodes are down.
  document.querySelectorAll("main .node").forEach((old) => old.replaceWith(nodeBadge(Number(old.textContent))));
  const down = storageNodes.filter(({ up }) => !up).length;
  show(find("#verdict"), [down ? `${down} of ${storageNodes.length} down` : "All up"]);
}

/** @param {() => Promise<void>} work */
async function repeat(work) {
  if (!document.hidden) await work();
  setTimeout(() => repeat(work), REFRESH_MS);
}

/** Loads the page again whenever the server reports a change. A hidden page holds no connection.
 * @param {number} [known] */
async function followChanges(known) {
  const reply = document.hidden ? null : await ask(`changes?count=${known}`).catch(() => null);
  if (reply && reply.count !== known) await refresh();
  setTimeout(() => followChanges(reply ? reply.count : known), reply ? LIVE_MS : REFRESH_MS);
}

find("#notice").onclick = () => (find("#notice").textContent = "");
addEventListener("hashchange", openPage);
repeat(showNodes);
repeat(() => refresh());
openPage();
followChanges();

// The login of a closed cluster. The password or token is kept in this page's memory alone, so a reload asks again.

import { get, onLoginNeeded, setLogin } from "./api.js";
import { el, notice } from "./dom.js";

/** The value of `Authorization`. Without a user the secret is a token. */
function authorization(user, secret) {
  if (!user) return `Bearer ${encodeURIComponent(secret.trim())}`;
  const bytes = new TextEncoder().encode(`${user}:${secret}`);
  return `Basic ${btoa(String.fromCharCode(...bytes))}`;
}

/** Shows the form in place of the views whenever the server asks for a login. `done` is called after a good one. */
export function watchLogin(done) {
  const [box, main] = ["login", "main"].map((id) => document.getElementById(id));
  const user = el("input", { name: "user", autocomplete: "username", autocapitalize: "none" });
  const secret = el("input", { name: "secret", type: "password", autocomplete: "current-password", required: true });
  const button = el("button.main", { type: "submit" }, "Log in");
  const told = el("div", { role: "alert" });

  async function submit(event) {
    event.preventDefault();
    const headers = { Authorization: authorization(user.value.trim(), secret.value) };
    button.disabled = true;
    try {
      await get("/v1/about", { headers });
      setLogin(headers.Authorization);
      secret.value = "";
      [box.hidden, main.hidden] = [true, false];
      done();
    } catch (refusal) {
      told.replaceChildren(notice("bad", `Not logged in: ${refusal.message}.`));
    }
    button.disabled = false;
  }

  const form = el(
    "form",
    { submit },
    el("label", null, "User (empty for a token)", user),
    el("label", null, "Password or token", secret),
    button,
  );
  onLoginNeeded(({ code, detail }) => {
    if (!box.hidden) return;
    told.replaceChildren(...(code === "login_needed" ? [] : [notice("warn", `Not logged in: ${detail}.`)]));
    // Without TLS the server would refuse the password, after it has crossed the network.
    document.getElementById("user").replaceChildren();
    box.replaceChildren(el("h1", null, "Log in"), told, ...(code === "tls_needed" ? [] : [form]));
    [box.hidden, main.hidden] = [false, true];
    user.focus();
  });
}

/** Says who is logged in, and warns of a cluster that is open to its network. */
export function showAccess({ user, exposed }, canLogOut) {
  const out = el("button", { click: () => location.reload() }, "Log out");
  document.getElementById("user").replaceChildren(...(user ? [`${user} `, ...(canLogOut ? [out] : [])] : []));
  const warning = notice(
    "warn",
    el("strong", null, "This cluster is open."),
    " Anybody who reaches it can read and write all keys. Secure it as docs/security.md says, or start the servers" +
      " with --open if that is meant.",
  );
  document.getElementById("exposed").replaceChildren(...(exposed ? [warning] : []));
}

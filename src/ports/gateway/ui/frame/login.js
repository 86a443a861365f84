// The login of a secure cluster. The password or token is kept in this page's memory alone, so a reload asks again.

import { get, onLoginNeeded, refusalOf, setLogin } from "../core/api.js";
import { resume, suspend } from "../core/poll.js";
import { byId, el, fill } from "../parts/dom.js";
import { notice } from "../parts/widgets.js";
import { nameView } from "./bar.js";

/** The value of `Authorization`. Without a user the secret is a token.
 * @param {string} user @param {string} secret */
function authorization(user, secret) {
  if (!user) return `Bearer ${encodeURIComponent(secret.trim())}`;
  return `Basic ${btoa(String.fromCharCode(...new TextEncoder().encode(`${user}:${secret}`)))}`;
}

/** Shows the form in place of the views whenever the server asks for a login.
 * @param {() => void} leaveView */
export function watchLogin(leaveView) {
  const [box, main] = [byId("login"), byId("main")];
  const user = el("input", { name: "user", autocomplete: "username", autocapitalize: "none" });
  const secret = el("input", { name: "secret", type: "password", autocomplete: "current-password", required: true });
  const button = el("button.main", null, "Log in");
  const told = el("div.stack", { role: "alert" });
  const fields = [el("label", null, "User (empty for a token)", user), el("label", null, "Password or token", secret)];
  const form = el("form.stack", { submit }, fields, button);

  /** @param {Event} event */
  async function submit(event) {
    event.preventDefault();
    const headers = { Authorization: authorization(user.value.trim(), secret.value) };
    button.disabled = true;
    try {
      await get("/v1/about", { headers });
      setLogin(headers.Authorization);
      form.reset();
      [box.hidden, main.hidden] = [true, false];
      resume();
    } catch (error) {
      fill(told, notice("bad", `Not logged in: ${refusalOf(error).message}.`));
    }
    button.disabled = false;
  }

  onLoginNeeded(({ code, message }) => {
    if (!box.hidden) return;
    suspend();
    leaveView();
    fill(told, code !== "login_needed" && notice("warn", `Not logged in: ${message}.`));
    // Without TLS the server would refuse the password, after it has crossed the network.
    fill(box, el("h1", null, "Log in"), told, code !== "tls_needed" && form);
    [box.hidden, main.hidden] = [false, true];
    nameView("Log in");
    user.focus();
  });
}

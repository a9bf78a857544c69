import { render } from "preact";
import { decoded } from "./api/urls";
import { watchClock } from "./live/clock";
import { followFigures } from "./live/figures";
import { about } from "./live/query";
import { followOperations } from "./live/running";
import { session, stranger } from "./live/session";
import { connect, link, listen, renewSession } from "./live/stream";
import { Frame } from "./shell/frame";
import { Login, logIn } from "./shell/login";
import { closeDialog } from "./widgets/dialog";
import { followLinks } from "./widgets/router";

function App() {
  if (stranger.value) return <Login {...stranger.value} />;
  if (session.value) return <Frame />;
  return <p class="splash">{link.value === "lost" ? "The server is not responding. Trying again…" : "Troupe"}</p>;
}

/** A token in the address is used, and taken out before anybody can bookmark it. */
function enter(): void {
  const token = /^#token=(.+)/.exec(location.hash)?.[1];
  if (token) history.replaceState(null, "", location.pathname + location.search);
  void (token ? logIn(decoded(token)) : connect());
}

const changesSession = about(
  "project",
  "auth-group",
  "identity",
  "certificate",
  "config",
  "cluster-enabled",
  "cluster-disabled",
);

listen({ event: (event) => changesSession(event) && renewSession() });
followLinks();
followOperations();
followFigures();
watchClock(connect);
addEventListener("hashchange", enter);
addEventListener("popstate", closeDialog); // it belongs to the page that was left
if (!document.documentElement.dataset.loading) enter(); // else index.html loads the page anew, which needs the token
document.body.replaceChildren();
render(<App />, document.body);

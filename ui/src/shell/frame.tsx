import { effect, useSignal } from "@preact/signals";
import { CircleHelp, CircleUser, Menu as MenuIcon, Search } from "lucide-preact";
import { useEffect, useErrorBoundary } from "preact/hooks";
import { allProjects } from "../live/instances";
import { session } from "../live/session";
import { connect, link, renewSession, socketsRefused } from "../live/stream";
import { tasks } from "../pages/activity/operations";
import { useWarnings } from "../pages/activity/warnings";
import { ActionButton, Popup } from "../widgets/actions";
import { Empty, Notice } from "../widgets/basics";
import { Dialogs } from "../widgets/dialog";
import { bound, CheckField, type Option, Segments, Select } from "../widgets/fields";
import { openManual } from "../widgets/manual";
import { Page } from "../widgets/page";
import { go, href, parameter, place, scope } from "../widgets/router";
import { saved } from "../widgets/saved";
import { Toasts } from "../widgets/toasts";
import { logOut } from "./login";
import { openSearch, useShortcuts } from "./search";
import { groups, pageAt, sectionOf, shownSections } from "./sections";
import { Tray } from "./tray";

const theme = saved<string>("theme", "system");
const singleKeys = saved<string>("single-keys", "on");
effect(() => {
  document.documentElement.dataset.theme = theme.value;
});

/** A browser that comes back from the identity provider's logout is at "login". */
function firstPart(): string {
  const [first = "overview"] = place.value.parts;
  return first === "login" ? "overview" : first;
}
const currentSection = () => sectionOf(firstPart());

function Counter({ of }: { of: string }) {
  const warnings = useWarnings(of === "warnings").data?.filter(({ status }) => status === "new");
  const number = of === "operations" ? tasks().length : (warnings?.length ?? 0);
  return number > 0 ? <span class={`counter ${of}`}>{number}</span> : null;
}

function Navigation({ open }: { open: boolean }) {
  const names: Option[] = session.value?.projects.map(({ name }) => name) ?? [];
  const all: Option[] = names.length > 1 && session.value?.rights === "all" ? [[allProjects, "All projects"]] : [];
  const chosen = bound(scope.value, (name) => go(href([currentSection()], name)));
  return (
    <nav id="sections" class={open ? "sections open" : "sections"} aria-label="Sections">
      {groups.map((group) => (
        <div key={group}>
          <span class="group">
            {group}
            {group === "Project" && <Select aria-label="Project" of={chosen} options={[...names, ...all]} />}
          </span>
          {shownSections()
            .filter((section) => section.group === group)
            .map(({ at, title, icon: Icon }) => (
              <a key={at} href={href([at])} aria-current={at === currentSection() ? "page" : undefined}>
                <Icon />
                {title}
                {(at === "operations" || at === "warnings") && <Counter of={at} />}
              </a>
            ))}
        </div>
      ))}
    </nav>
  );
}

const linkWords = { connecting: "Connecting", live: "Live", lost: "Reconnecting", blind: "Not live" };

function Account() {
  const { server, identity } = session.value ?? {};
  const name = identity?.name || server?.auth_user_name;
  const keys = bound(singleKeys.value === "on", (on) => {
    singleKeys.value = on ? "on" : "off";
  });
  return (
    <Popup
      label="Account"
      face={
        <>
          <CircleUser /> <span class="account">{name}</span>
        </>
      }
    >
      {() => (
        <div class="stack">
          <Segments
            label="Theme"
            of={theme}
            options={[
              ["system", "System"],
              ["light", "Light"],
              ["dark", "Dark"],
            ]}
          />
          <CheckField
            label="Single-key shortcuts"
            help="/ searches, c creates, g and a letter go to a page."
            of={keys}
          />
          {location.protocol === "https:" && <ActionButton action={{ label: "Log out", run: logOut }} />}
        </div>
      )}
    </Popup>
  );
}

function Content() {
  const [problem, forget] = useErrorBoundary();
  useEffect(() => problem && forget(), [place.value]);
  if (problem) return <Notice tone="bad">This page has failed: {String(problem)}</Notice>;
  const page = pageAt(firstPart(), place.value.parts.slice(1));
  if (page) return page;
  return (
    <Page title="No such page">
      <Empty title="There is nothing at this address" />
    </Page>
  );
}

/** Somebody whom the identity provider has let in may do nothing until a group says so. */
const hasRights = () => Boolean(session.value?.projects.length || session.value?.server.access_entitlements?.length);

function Blind() {
  return (
    <Notice>
      <p>
        {hasRights()
          ? "You do not have permission to view events, so changes by other users do not appear automatically."
          : "You have no permissions on this server yet. An administrator must add you to a group."}
      </p>
      <ActionButton action={{ label: "Check again", run: connect }} />
    </Notice>
  );
}

function lostText(): string {
  if (socketsRefused.value)
    return "The server answers, but no websocket reaches it. A reverse proxy must pass on the headers Upgrade and Connection.";
  const relay = location.protocol === "http:" ? " If `troupe ui` has ended, start it again and open its new link." : "";
  return `The server is not responding. The page shows the last known state, and updates when the server is back.${relay}`;
}

function skipToPage(event: Event): void {
  event.preventDefault();
  document.querySelector("h1")?.focus();
}

export function Frame() {
  const open = useSignal(false); // the navigation, on a telephone
  useShortcuts(singleKeys.value === "on");
  useEffect(() => {
    open.value = false;
    // Who loses rights is cut off by the server. No event tells somebody that he has got more.
    if (session.peek()?.rights === "groups") void renewSession();
  }, [String(place.value.parts), scope.value]);
  const toggle = () => {
    open.value = !open.value;
  };
  return (
    <div class={["frame", link.value === "lost" && "lost", parameter("alone") && "alone"].filter(Boolean).join(" ")}>
      <header class="top">
        {/* biome-ignore lint/a11y/useValidAnchor: it leads to a place on the page */}
        <a class="skip" href="#page" onClick={skipToPage}>
          Skip to the page
        </a>
        <button
          type="button"
          class="icon drawer"
          aria-label="Sections"
          aria-expanded={open.value}
          aria-controls="sections"
          onClick={toggle}
        >
          <MenuIcon />
        </button>
        <a class="brand" href={href([])}>
          Troupe <span class="faint minor">{session.value?.server.environment.server_name}</span>
        </a>
        <button type="button" class="search-opener" onClick={openSearch}>
          <Search /> <span>Search and act</span> <kbd class="minor">Ctrl K</kbd>
        </button>
        <span class={`link ${link.value}`} role="status">
          {linkWords[link.value]}
        </span>
        <button type="button" class="icon" aria-label="Manual" title="Manual for this page" onClick={openManual}>
          <CircleHelp />
        </button>
        <Account />
      </header>
      <Navigation open={open.value} />
      <main id="page">
        {link.value === "lost" && <Notice tone="busy">{lostText()}</Notice>}
        {link.value === "blind" && <Blind />}
        {hasRights() && <Content key={scope.value} />}
      </main>
      <Tray />
      <Dialogs />
      <Toasts />
    </div>
  );
}

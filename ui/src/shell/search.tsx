import { useSignal } from "@preact/signals";
import { useEffect } from "preact/hooks";
import type { Instance } from "../api/types";
import { allProjects, useInstances } from "../live/instances";
import { useImages, useNetworks, usePools, useProfiles, useVolumes } from "../live/lists";
import { mayInProject, session } from "../live/session";
import { imageName } from "../pages/images/names";
import { actionsFor, mayDo } from "../pages/instances/actions";
import { isMachine, runs } from "../pages/instances/facts";
import { createAction } from "../pages/instances/list";
import { statusWord } from "../text/filter";
import { byText } from "../text/units";
import { present } from "../widgets/actions";
import { closeDialog, Dialog, hasDialog, openDialog } from "../widgets/dialog";
import { literal } from "../widgets/fields";
import { pageActions } from "../widgets/page";
import { go, href, scope, project as shownProject } from "../widgets/router";
import { shownSections } from "./sections";

interface Found {
  label: string;
  kind: string;
  run(): void;
}

const shownMax = 12;
const instancesWithActionsMax = 5;

const place = (label: string, kind: string, url: string): Found => ({ label, kind, run: () => go(url) });

/** "restart web", "web terminal": what can be done with an instance. */
function doings(instance: Instance): Found[] {
  const { name, project } = instance;
  const screens = [
    mayDo("can_exec", instance) && "Terminal",
    mayDo("can_access_console", instance) && "Console",
    isMachine(instance) && "Screen",
  ];
  const opened = runs(instance) ? screens.filter((each) => each !== false) : [];
  return [
    ...opened.map((tab) => place(`${tab} ${name}`, "open", href(["instances", name, tab.toLowerCase()], project))),
    ...present(actionsFor(instance)).map(({ label, run }) => ({
      label: `${label} ${name}`,
      kind: project === shownProject.value ? "action" : `action in ${project}`,
      run,
    })),
  ];
}

function useEverything(words: string[]): Found[] {
  const here = shownProject.value;
  const everywhere = session.value?.rights === "all" && session.value.projects.length > 1;
  const instances = (useInstances(everywhere ? allProjects : scope.value).data ?? []).toSorted((a, b) =>
    byText(a.name, b.name),
  );
  const named = (kind: string, at: string, things: { name: string }[] = []) =>
    things.map(({ name }) => place(name, kind, href([at, name])));
  const meant = instances.filter(({ name }) => words.some((word) => name.toLowerCase().includes(word)));
  const closest = meant.toSorted(
    (a, b) => Number(words.includes(b.name.toLowerCase())) - Number(words.includes(a.name.toLowerCase())),
  );
  return [
    ...pageActions.current.map(({ label, run }) => ({ label, kind: "on this page", run })),
    ...(words.length > 0
      ? instances.map((one) =>
          place(
            one.name,
            `instance, ${statusWord(one.status).toLowerCase()}${one.project === here ? "" : `, in ${one.project}`}`,
            href(["instances", one.name], one.project),
          ),
        )
      : []),
    ...shownSections().map(({ title, at, key }) => place(title, key ? `g ${key}` : "page", href([at]))),
    ...(mayInProject("can_create_instances", here) && !pageActions.current.includes(createAction)
      ? [{ ...createAction, kind: "c" }]
      : []),
    ...closest.slice(0, instancesWithActionsMax).flatMap(doings),
    ...named("profile", "profiles", useProfiles(here).data),
    ...named(
      "network",
      "networks",
      useNetworks(here).data?.filter(({ managed }) => managed),
    ),
    ...named("pool", "pools", usePools(here).data),
    ...(useVolumes(here).data ?? []).map(({ name, pool }) => place(name, "volume", href(["volumes", pool, name]))),
    ...(useImages(here).data ?? []).map((one) => place(imageName(one), "image", href(["images", one.fingerprint]))),
    ...(session.value?.projects ?? []).map(({ name }) => place(name, "project", href(["instances"], name))),
  ];
}

/** Who has a whole word right comes before who only holds it: "start" is not "restart". */
function ranked(all: Found[], words: string[]): Found[] {
  const score = ({ label }: Found) => {
    const own = label.toLowerCase().split(" ");
    return words.reduce(
      (sum, word) => sum + (own.includes(word) ? 2 : Number(own.some((each) => each.startsWith(word)))),
      0,
    );
  };
  const fitting = all.filter(({ label, kind }) =>
    words.every((word) => `${label} ${kind}`.toLowerCase().includes(word)),
  );
  return fitting.sort((a, b) => score(b) - score(a)).slice(0, shownMax);
}

function Search() {
  const [text, at] = [useSignal(""), useSignal(0)];
  const words = text.value.toLowerCase().split(/\s+/).filter(Boolean);
  const found = ranked(useEverything(words), words);
  const choose = (one: Found | undefined) => {
    if (!one) return;
    closeDialog();
    one.run();
  };
  const press = (event: KeyboardEvent) => {
    const step = { ArrowDown: 1, ArrowUp: -1 }[event.key];
    if (step || event.key === "Enter") event.preventDefault();
    if (step) at.value = (at.value + step + found.length) % (found.length || 1);
    if (event.key === "Enter") choose(found[at.value]);
  };
  const type = (event: { currentTarget: HTMLInputElement }) => {
    text.value = event.currentTarget.value;
    at.value = 0;
  };
  return (
    <Dialog title="Search and act" kind="palette">
      <input
        {...literal}
        role="combobox"
        aria-label="Search"
        aria-expanded={found.length > 0}
        aria-controls="found"
        aria-activedescendant={found[at.value] && `found-${at.value}`}
        placeholder="A name, a page, or: restart web"
        onInput={type}
        onKeyDown={press}
      />
      <div id="found" role="listbox" aria-label="Results" hidden={found.length === 0}>
        {found.map((one, number) => (
          // biome-ignore lint/a11y/useKeyWithClickEvents: the keys go to the field, which keeps the focus
          <div
            key={number}
            id={`found-${number}`}
            role="option"
            tabIndex={-1}
            aria-selected={number === at.value}
            onClick={() => choose(one)}
          >
            {one.label} <span class="faint">{one.kind}</span>
          </div>
        ))}
      </div>
      {found.length === 0 && (
        <p class="faint" role="status">
          No results.
        </p>
      )}
    </Dialog>
  );
}

export const openSearch = () => openDialog(<Search />);

const afterG = 1500; // milliseconds in which the second key counts

/** Ctrl-K and / search, g and a letter go to a page, c creates. Single keys count only while nothing is being typed into. */
export function useShortcuts(singleKeys: boolean): void {
  useEffect(() => {
    let gAt = 0;
    const press = (event: KeyboardEvent) => {
      const target = event.target as Element;
      if (hasDialog() || target.closest(".surface")) return;
      const typing = target.matches("textarea, select, input:not([type=checkbox], [type=radio])");
      const single = singleKeys && !typing && !event.ctrlKey && !event.metaKey && !event.altKey;
      const second = single && Date.now() - gAt < afterG && shownSections().find(({ key }) => key === event.key);
      gAt = single && !second && event.key === "g" ? Date.now() : 0;
      if (second) return go(href([second.at]));
      if (single && event.key === "c" && mayInProject("can_create_instances", shownProject.value))
        return createAction.run();
      if (!((event.ctrlKey || event.metaKey) && event.key === "k") && !(single && event.key === "/")) return;
      event.preventDefault();
      openSearch();
    };
    addEventListener("keydown", press);
    return () => removeEventListener("keydown", press);
  }, [singleKeys]);
}

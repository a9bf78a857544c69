import { type Signal, signal, useSignal } from "@preact/signals";
import type { ComponentChildren } from "preact";
import { useEffect } from "preact/hooks";
import { persistently } from "../api/http";
import { applied, type Difference, differences } from "../changes/differences";
import { type Thing, update, urlOf } from "../changes/things";
import type { Query } from "../live/query";
import { ReviewDialog } from "../review/review";
import { count } from "../text/units";
import { Loaded, Notice } from "../widgets/basics";
import { openDialog } from "../widgets/dialog";
import { bound, Segments, TextField, type Value } from "../widgets/fields";

// What somebody has typed is kept as edits, not as a copy of the thing. So the page stays live while he types, his
// edits do not undo those of others, and they are still there when he comes back from another page.
const drafts = new Map<string, Signal<Difference[]>>();

function editsOf(thing: Thing): Signal<Difference[]> {
  const edits = drafts.get(urlOf(thing)) ?? signal([]);
  drafts.set(urlOf(thing), edits);
  return edits;
}

/** One field of a draft. */
export function part<T, K extends keyof T>(draft: Value<T>, field: K): Value<T[K]> {
  return bound(draft.value[field], (value) => {
    draft.value = { ...draft.value, [field]: value };
  });
}

function YamlEditor<T extends object>({ of, problem }: { of: Value<T>; problem: Signal<string> }) {
  const yaml = useSignal<typeof import("./yaml") | undefined>(undefined);
  const typed = useSignal({ text: "", means: "" });
  useEffect(() => {
    void persistently(() => import("./yaml")).then((loaded) => {
      yaml.value = loaded;
    });
    return () => {
      problem.value = "";
    };
  }, []);
  if (!yaml.value) return null;
  const { toYaml, fromYaml } = yaml.value;
  // His own spelling stays for as long as it means what the draft is.
  const same = typed.value.means && differences(JSON.parse(typed.value.means), of.value).length === 0;
  const text = bound(same || problem.value ? typed.value.text : toYaml(of.value), (written) => {
    let means = of.value;
    try {
      means = fromYaml(written, of.value);
      problem.value = "";
    } catch (broken) {
      problem.value = (broken as Error).message;
    }
    typed.value = { text: written, means: JSON.stringify(means) };
    of.value = means;
  });
  return <TextField label="As YAML" of={text} rows={24} />;
}

interface Props<Read, T> {
  thing: Thing;
  query: Query<Read>;
  /** The fields that a PUT takes. */
  writable: (read: Read) => T;
  mayEdit: boolean;
  children: (draft: Value<T>) => ComponentChildren;
}

function Saving<Read, T extends object>({ thing, query, writable }: Omit<Props<Read, T>, "children">) {
  const edits = editsOf(thing);
  const saved = edits.value;
  const before = query.data && writable(query.data);
  const change = before && update(thing, before, applied(before, saved), query.etag);
  const onDone = () => {
    if (edits.value === saved) edits.value = [];
    query.renew();
  };
  const jobs = change?.differences?.length
    ? [[change]]
    : `The ${thing.noun} ${change ? "already has these values" : "no longer exists"}.`;
  return <ReviewDialog title={`Change ${thing.noun} ${thing.name}`} verb="Apply" jobs={jobs} onDone={onDone} />;
}

function Draft<Read, T extends object>(props: Props<Read, T> & { before: T }) {
  const { thing, before, mayEdit, children } = props;
  const [edits, mode, problem] = [editsOf(thing), useSignal<"form" | "yaml">("form"), useSignal("")];
  const draft = bound(applied(before, edits.value), (next) => {
    edits.value = differences(before, next);
  });
  const changes = differences(before, draft.value).length;
  const discard = () => {
    edits.value = [];
    problem.value = "";
  };
  return (
    <>
      <div class="toolbar">
        <Segments
          label="Edit mode"
          of={mode}
          options={[
            ["form", "Form"],
            ["yaml", "YAML"],
          ]}
        />
        {!mayEdit && <span class="faint">You have read-only access.</span>}
      </div>
      <fieldset class="stack" disabled={!mayEdit}>
        {mode.value === "form" ? children(draft) : <YamlEditor of={draft} problem={problem} />}
      </fieldset>
      {(changes > 0 || problem.value) && (
        <div class="save-bar">
          {problem.value ? (
            <Notice tone="bad">{problem.value}</Notice>
          ) : (
            <span>{count(changes, "change")} not applied yet</span>
          )}
          <button type="button" onClick={discard}>
            Discard
          </button>
          <button
            type="button"
            class="primary"
            disabled={problem.value !== ""}
            onClick={() => openDialog(<Saving {...props} />)}
          >
            Review
          </button>
        </div>
      )}
    </>
  );
}

/** A thing that is edited in place, by a form or as YAML, and changed after its plan was seen. */
export function Editor<Read, T extends object>(props: Props<Read, T>) {
  return <Loaded from={props.query}>{(read) => <Draft {...props} before={props.writable(read)} />}</Loaded>;
}

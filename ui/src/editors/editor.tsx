import { type Signal, useSignal } from "@preact/signals";
import type { ComponentChildren } from "preact";
import { applied, type Difference, differences } from "../changes/differences";
import { type Thing, update, urlOf } from "../changes/things";
import type { Query } from "../live/query";
import { ReviewDialog } from "../review/review";
import { count } from "../text/units";
import { Loaded, Notice } from "../widgets/basics";
import { CodeField } from "../widgets/code_field";
import { openDialog } from "../widgets/dialog";
import { draftOf } from "../widgets/draft";
import { bound, Segments, type Value } from "../widgets/fields";
import { useYaml } from "./use_yaml";

// What somebody has typed is kept as edits, not as a copy of the thing. So the page stays live while he types, his
// edits do not undo those of others, and they are still there when he comes back from another page.
const editsOf = (thing: Thing) => draftOf<Difference[]>(urlOf(thing), []);

/** YAML that cannot be read yet, and why. */
interface Unfinished {
  text: string;
  problem: string;
}
const finished: Unfinished = { text: "", problem: "" };

/** One field of a draft. */
export function part<T, K extends keyof T>(draft: Value<T>, field: K): Value<T[K]> {
  return bound(draft.value[field], (value) => {
    draft.value = { ...draft.value, [field]: value };
  });
}

function YamlEditor<T extends object>({ of, unfinished }: { of: Value<T>; unfinished: Signal<Unfinished> }) {
  const yaml = useYaml();
  const typed = useSignal({ text: "", means: "" });
  if (!yaml) return null;
  // The user's spelling stays for as long as it means what the draft is.
  const same = typed.value.means && differences(JSON.parse(typed.value.means), of.value).length === 0;
  const shown = unfinished.value.problem ? unfinished.value.text : same ? typed.value.text : yaml.toYaml(of.value);
  const text = bound(shown, (written) => {
    try {
      const means = yaml.fromYaml(written, of.value);
      unfinished.value = finished;
      typed.value = { text: written, means: JSON.stringify(means) };
      of.value = means;
    } catch (broken) {
      unfinished.value = { text: written, problem: (broken as Error).message };
    }
  });
  return <CodeField label="As YAML" of={text} rows={24} />;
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
  const [edits, unfinished] = [editsOf(thing), draftOf(`yaml ${urlOf(thing)}`, finished)];
  const { problem } = unfinished.value;
  const mode = useSignal<"form" | "yaml">(problem ? "yaml" : "form");
  const draft = bound(applied(before, edits.value), (next) => {
    edits.value = differences(before, next);
  });
  const changes = differences(before, draft.value).length;
  const discard = () => {
    edits.value = [];
    unfinished.value = finished;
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
      <fieldset class="stack" disabled={!mayEdit || (problem !== "" && mode.value === "form")}>
        {mode.value === "form" ? children(draft) : <YamlEditor of={draft} unfinished={unfinished} />}
      </fieldset>
      {(changes > 0 || problem) && (
        <div class="save-bar">
          {problem ? (
            <Notice tone="bad">
              {mode.value === "form" && "Correct or discard the YAML first: "}
              {problem}
            </Notice>
          ) : (
            <span>{count(changes, "change")} not applied yet</span>
          )}
          <button type="button" onClick={discard}>
            Discard
          </button>
          <button
            type="button"
            class="primary"
            disabled={problem !== ""}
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

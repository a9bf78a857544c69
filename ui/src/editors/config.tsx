import { useSignal } from "@preact/signals";
import { Plus, X } from "lucide-preact";
import { Fragment } from "preact";
import { useId, useRef } from "preact/hooks";
import type { Config } from "../api/types";
import { withoutEmpty } from "../changes/differences";
import { byText } from "../text/units";
import { CodeInput } from "../widgets/code_field";
import { bound, CheckField, literal, SearchBox, Select, Suggestions, typing, type Value } from "../widgets/fields";
import { SizeInput } from "../widgets/size_field";
import { choicesOf, defaultOf, helpFor, isOpen, type Key } from "./keys";
import { useYaml } from "./use_yaml";

interface Props {
  of: Value<Config>;
  keys: Key[];
  /** What holds where a key is not set: from profiles. */
  inherited?: Config;
  /** The profile that each of these comes from. */
  sources?: Config;
  /** The values that the server gives to unset keys at creation, in place of their defaults. */
  filled?: Config;
  /** Keys that are shown also while they are not set. */
  usual?: string[];
  /** Keys that have their own inputs in the form. Only a search or the switch shows them. */
  elsewhere?: string[];
  suggestions?: Record<string, string[]>;
}

const serversOwn = /^(volatile|image)\./;
const hasLines = /^(raw\.|cloud-init\.|user\.(user-data|vendor-data|network-config)|ca$)/;
const isSize = /(^|\.)size(\.state)?$|^limits\.(memory|disk|disk\.pool\..*|hugepages\.\w+)$/;
const isCloudInit = /^(cloud-init|user)\.(user-data|vendor-data|network-config)$/;
const isSecret = /password|secret$|^token$/;

interface RowProps {
  name: string;
  help?: Key;
  of: Value<string>;
  inherited?: string;
  filled?: string;
  source?: string;
  suggestions?: string[];
}

function Input({ name, help, of, inherited, filled, suggestions, id }: RowProps & { id: string }) {
  // A plan repeats a key that is set, and does not show what the key would be otherwise.
  const otherwise = filled && of.value ? undefined : (inherited ?? filled ?? defaultOf(help));
  const wired = { id, "aria-describedby": `${id}-help` };
  const choices = choicesOf(help);
  if (choices)
    return <Select {...wired} of={of} options={[["", otherwise ? `not set (${otherwise})` : "not set"], ...choices]} />;
  const typed = { ...wired, ...literal, ...typing(of), placeholder: otherwise };
  if (hasLines.test(name) || of.value.includes("\n"))
    return (
      <CodeInput {...wired} of={of} placeholder={otherwise} rows={Math.min(of.value.split("\n").length + 2, 20)} />
    );
  if (isSize.test(name)) return <SizeInput {...wired} of={of} placeholder={otherwise} />;
  if (isSecret.test(name)) return <input {...typed} type="password" autocomplete="new-password" />;
  return (
    <>
      <input {...typed} list={suggestions && `${id}-list`} />
      {suggestions && <Suggestions id={`${id}-list`} of={suggestions} />}
    </>
  );
}

function CloudInitCheck({ name, text }: { name: string; text: string }) {
  const problem = useYaml()?.cloudInitProblem(name, text);
  return problem ? (
    <small class="problem" role="status">
      {problem}
    </small>
  ) : null;
}

/** "limits" of "limits.cpu". */
const groupOf = (name = "") => (name.includes(".") ? name.split(".")[0] : "");
const groupedFrom = 8; // keys

function KeyRow(props: RowProps) {
  const { name, help, of, inherited, source } = props;
  const id = useId();
  const unset = () => {
    of.value = "";
  };
  const form = choicesOf(help) || /^Must be (any )?text$/.test(help?.longdesc ?? "") ? "" : help?.longdesc;
  return (
    <div class={of.value ? "key set" : "key"} data-key={name}>
      <div>
        <label for={id}>{name}</label>
        <small id={`${id}-help`}>
          {[
            help?.shortdesc,
            form,
            inherited !== undefined && `From ${source ? `profile ${source}` : "a profile"}: ${inherited.slice(0, 60)}`,
          ]
            .filter(Boolean)
            .join(". ")}
        </small>
      </div>
      <Input {...props} id={id} />
      {of.value && (
        <button type="button" class="icon" aria-label={`Unset ${name}`} title="Unset" onClick={unset}>
          <X />
        </button>
      )}
      {isCloudInit.test(name) && of.value && <CloudInitCheck name={name} text={of.value} />}
    </div>
  );
}

/** Keys with their help. Those that are set are shown; a search, or the switch, shows the others. */
export function ConfigEditor({ of, keys, inherited = {}, sources, filled, usual = [], elsewhere, suggestions }: Props) {
  const [search, all] = [useSignal(""), useSignal(false)];
  const touched = useSignal<string[]>([]); // a row stays while its text is deleted
  const list = useRef<HTMLDivElement>(null);
  const sought = search.value.trim();
  const known = keys.filter((key) => !isOpen(key)).map(({ name }) => name);
  const inUse = [...Object.keys(of.value), ...Object.keys(inherited)];
  const isListed = (name: string) => !serversOwn.test(name) && !elsewhere?.includes(name);
  const offered = all.value || sought ? [...inUse, ...known] : inUse.filter(isListed);
  const fits = (name: string) =>
    `${name} ${helpFor(keys, name)?.shortdesc ?? ""}`.toLowerCase().includes(sought.toLowerCase());
  const names = [...new Set([...offered, ...touched.value, ...usual.filter((name) => known.includes(name))])]
    .filter(fits)
    .sort(byText);
  const families = keys.filter(
    (key) => isOpen(key) && (all.value || sought) && fits(key.name) && !serversOwn.test(key.name),
  );
  const touch = (name: string) => {
    touched.value = [...touched.value.filter((each) => each !== name), name];
  };
  const textOf = (name: string) =>
    bound(Object.hasOwn(of.value, name) ? (of.value[name] ?? "") : "", (text) => {
      touch(name);
      of.value = withoutEmpty({ ...of.value, [name]: text });
    });
  const add = () => {
    touch(sought);
    search.value = "";
    setTimeout(() =>
      list.current
        ?.querySelector<HTMLElement>(`[data-key="${CSS.escape(sought)}"] :is(input, select, textarea)`)
        ?.focus(),
    );
  };
  const mayAdd =
    /^\S*[^\s.*]$/.test(sought) &&
    !names.includes(sought) &&
    (keys.length === 0 || sought.includes(".") || names.length === 0);
  return (
    <div class="config">
      <div class="toolbar">
        <SearchBox label="Find or add a key" of={search} onEnter={mayAdd ? add : undefined} />
        {mayAdd && (
          <button type="button" onClick={add}>
            <Plus /> Add {sought}
          </button>
        )}
        {keys.length > 0 && <CheckField label="Show all keys" of={all} />}
      </div>
      <div ref={list} class="keys">
        {names.map((name, at) => (
          <Fragment key={name}>
            {names.length >= groupedFrom && groupOf(name) && groupOf(name) !== groupOf(names[at - 1]) && (
              <p class="key-group">{groupOf(name)}</p>
            )}
            <KeyRow
              source={sources?.[name]}
              name={name}
              help={helpFor(keys, name)}
              of={textOf(name)}
              inherited={inherited[name]}
              filled={filled?.[name]}
              suggestions={suggestions?.[name]}
            />
          </Fragment>
        ))}
        {families.map(({ name, shortdesc }) => (
          <p key={name} class="family">
            <code>{name}</code> {shortdesc}. Type the whole name above to add one.
          </p>
        ))}
      </div>
    </div>
  );
}

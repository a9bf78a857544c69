import { useSignal } from "@preact/signals";
import { Pencil, Plus, X } from "lucide-preact";
import { useLayoutEffect, useRef } from "preact/hooks";
import { type Row, type RowField, RowInputs } from "../../editors/rows";
import { useInstances } from "../../live/instances";
import { useNetworks } from "../../live/lists";
import { Actions } from "../../widgets/actions";
import { Badge, Card } from "../../widgets/basics";
import { bound, type Value } from "../../widgets/fields";
import { project } from "../../widgets/router";
import { type Column, Table } from "../../widgets/table";
import { type Direction, defaultActions } from "./acl_defaults";

const hasPorts = ({ protocol }: Row) => protocol === "tcp" || protocol === "udp";
const isIcmp = ({ protocol }: Row) => protocol === "icmp4" || protocol === "icmp6";
const subjects = { placeholder: "any", help: "Such as 10.0.0.0/8, $set or @internal" };

const ruleFields: RowField[] = [
  { name: "action", options: ["allow", "reject", "drop"] },
  { name: "protocol", options: [["", "any"], "tcp", "udp", "icmp4", "icmp6"] },
  { name: "source", ...subjects },
  { name: "source_port", placeholder: "any", applies: hasPorts },
  { name: "destination", ...subjects },
  { name: "destination_port", placeholder: "any", help: "Such as 80,8000-8010", applies: hasPorts },
  { name: "icmp_type", label: "ICMP type", placeholder: "any", applies: isIcmp },
  { name: "icmp_code", label: "ICMP code", placeholder: "any", applies: isIcmp },
  { name: "state", options: ["enabled", "logged", "disabled"] },
  { name: "description" },
];

/** A rule with its index, or a default action, which has none. */
type Line = Row & { at?: number };

const endpoint = (subject: unknown, port: unknown) => `${subject || "any"}${port ? `, port ${port}` : ""}`;

const protocolOf = ({ protocol, icmp_type, icmp_code }: Row) =>
  [protocol || "any", icmp_type && `type ${icmp_type}`, icmp_code && `code ${icmp_code}`].filter(Boolean).join(" ");

const columns: Column<Line>[] = [
  { title: "Rule", cell: ({ at }) => (at === undefined ? "Default" : at + 1) },
  { title: "Action", cell: ({ action = "" }) => <Badge text={String(action)} /> },
  { title: "Protocol", cell: protocolOf },
  { title: "Source", cell: (one) => endpoint(one.source, one.source_port), look: "code" },
  { title: "Destination", cell: (one) => endpoint(one.destination, one.destination_port), look: "code" },
  { title: "State", cell: ({ state = "" }) => String(state) },
  { title: "Description", cell: ({ description = "" }) => String(description), look: "wide" },
];

function buttonsColumn(edit: (at: number) => void, remove: (at: number) => void): Column<Line> {
  const cell = ({ at }: Line) =>
    at !== undefined && (
      <div class="quick">
        <button type="button" class="icon" title="Edit" aria-label={`Edit rule ${at + 1}`} onClick={() => edit(at)}>
          <Pencil />
        </button>
        <button
          type="button"
          class="icon"
          title="Remove"
          aria-label={`Remove rule ${at + 1}`}
          onClick={() => remove(at)}
        >
          <X />
        </button>
      </div>
    );
  return { title: "Edit", cell };
}

const placesShown = 3;

function useDefaultLines(acl: string, direction: Direction): Line[] {
  const [networks, instances] = [useNetworks(project.value).data, useInstances(project.value).data];
  if (!networks) return [];
  const lines = defaultActions(acl, direction, networks, instances ?? []).map(([action, places]) => {
    const more = places.length > placesShown ? ` and ${places.length - placesShown} more` : "";
    return { action, description: `On ${places.slice(0, placesShown).join(", ")}${more}` };
  });
  return lines.length > 0
    ? lines
    : [{ action: "reject", description: "Unless the network or NIC sets another action" }];
}

/** Takes the focus, which also scrolls it into view below a long table. */
function RuleForm({ at, of, close }: { at: number; of: Value<Row>; close: () => void }) {
  const form = useRef<HTMLDivElement>(null);
  useLayoutEffect(() => form.current?.querySelector("select")?.focus(), [at]);
  return (
    <div ref={form}>
      <Card title={`Rule ${at + 1}`} tools={<Actions of={[{ label: "Close", run: close }]} />}>
        <RowInputs fields={ruleFields} of={of} />
      </Card>
    </div>
  );
}

/** The rules of one direction and the default actions, with a form for the rule that is being edited. */
export function RuleTable({ acl, direction, of }: { acl: string; direction: Direction; of: Value<Row[] | null> }) {
  const rules = of.value ?? [];
  const edited = useSignal(-1);
  const rule = rules[edited.value];
  const edit = (at = -1) => {
    edited.value = at;
  };
  const write = (at: number, to?: Row) => {
    of.value = to ? rules.toSpliced(at, 1, to) : rules.toSpliced(at, 1);
    edit(to && at);
  };
  const add = () => write(rules.length, { action: "allow", state: "enabled" });
  return (
    <div class="stack rules">
      <Table<Line>
        label="Rules"
        wraps
        rows={[...rules.map((one, at) => ({ ...one, at })), ...useDefaultLines(acl, direction)]}
        keyOf={({ at, action }) => String(at ?? action)}
        columns={[...columns, buttonsColumn(edit, write)]}
        empty={null}
      />
      <small>
        The order does not matter: drop wins over reject, and reject over allow. The default applies if no rule of any
        attached ACL matches.
      </small>
      {rule && <RuleForm at={edited.value} of={bound(rule, (to) => write(edited.value, to))} close={() => edit()} />}
      <Actions of={[{ label: `Add ${direction} rule`, icon: Plus, run: add }]} />
    </div>
  );
}

import { useSignal } from "@preact/signals";
import { useEffect } from "preact/hooks";
import { type ApiError, asApiError, request } from "../../api/http";
import { inProject, path, withQuery } from "../../api/urls";
import type { Row } from "../../editors/rows";
import { about, useLive } from "../../live/query";
import { Actions } from "../../widgets/actions";
import { Badge, Card, Empty, Facts, Loaded, When } from "../../widgets/basics";
import { SelectField, TextField } from "../../widgets/fields";
import { project } from "../../widgets/router";
import { type Column, Table } from "../../widgets/table";
import { RuleTable } from "./acl_rules";
import { defineView } from "./view";

type Hit = Partial<Record<"time" | "action" | "proto" | "src" | "src_port" | "dst" | "dst_port", string>> & {
  line: number;
};

const endpoint = (address = "", port?: string) => (port ? `${address} port ${port}` : address);

const hitColumns: Column<Hit>[] = [
  { title: "Time", value: ({ line }) => line, cell: ({ time }) => <When time={time} /> },
  { title: "Action", value: ({ action = "" }) => action },
  { title: "Protocol", value: ({ proto = "" }) => proto, minor: true },
  { title: "Source", value: (one) => endpoint(one.src, one.src_port), look: "code" },
  { title: "Destination", value: (one) => endpoint(one.dst, one.dst_port), look: "code" },
];

/** The log is one JSON object per line, not an envelope. */
async function readHits(name: string): Promise<Hit[]> {
  const response = await request({ method: "GET", url: inProject(path`/1.0/network-acls/${name}/log`, project.value) });
  const lines = (await response.text()).split("\n").filter(Boolean);
  return lines.map((text, line) => ({ ...JSON.parse(text), line }));
}

function Log({ name }: { name: string }) {
  const hits = useSignal<{ data?: Hit[]; error?: ApiError }>({});
  const read = async () => {
    hits.value = await readHits(name).then(
      (data) => ({ data }),
      (problem) => ({ error: asApiError(problem) }),
    );
  };
  useEffect(() => void read(), [name]);
  const empty = (
    <Empty title="No logged packets">Rules in the state "logged" record the packets that they match.</Empty>
  );
  return (
    <>
      <Actions of={[{ label: "Refresh", run: read }]} />
      <Loaded from={hits.value}>
        {(rows) => (
          <Table
            label="Logged packets"
            rows={rows}
            keyOf={({ line }) => String(line)}
            columns={hitColumns}
            firstOrder="-Time"
            empty={empty}
          />
        )}
      </Loaded>
    </>
  );
}

export const aclView = defineView<{ name: string; ingress: Row[] | null; egress: Row[] | null }>({
  hint: "An ACL filters the traffic of networks and NICs. Attach it in a network's configuration.",
  fields: {
    ingress: (of, { name = "" }) => <RuleTable acl={name} direction="ingress" of={of} />,
    egress: (of, { name = "" }) => <RuleTable acl={name} direction="egress" of={of} />,
  },
  createFields: ["description"],
  tabs: ({ name }, editor) => [
    ["Ingress", () => editor("ingress")],
    ["Egress", () => editor("egress")],
    ["Configuration", () => editor("description", "config")],
    ["Log", () => <Log name={name} />],
  ],
  inherited: true,
  allProjects: true,
});

interface Step {
  direction: string;
  action: string;
  reason: string;
  nic: string;
  rules: { acl: string; index: number }[];
}

const reasons: Record<string, string> = {
  default: "no rule matches, so the default action applies",
  baseline: "DHCP, DNS and core ICMP with the host are always allowed",
  unfiltered: "no ACL applies",
};

function stepFact({ direction, action, reason, nic, rules: [first] }: Step): [string, string] {
  const why = first ? `rule ${first.index + 1} of ACL ${first.acl}` : reasons[reason];
  return [nic ? `${direction} of ${nic}` : direction, `${action}: ${why}`];
}

/** Asks the server which rule decides the first packet of a connection on a network. */
export function ExplainPacket({ network }: { network: string }) {
  const [source, destination, protocol, port] = [useSignal(""), useSignal(""), useSignal("tcp"), useSignal("")];
  const asked = useSignal<string | undefined>(undefined);
  const explain = () => {
    asked.value = withQuery(inProject(path`/1.0/networks/${network}/acl-decision`, project.value), {
      source: source.value.trim(),
      destination: destination.value.trim(),
      protocol: protocol.value,
      "destination-port": port.value.trim(),
    });
  };
  const decision = useLive<{ action: string; steps: Step[]; note?: string }>(
    asked.value,
    about("network-updated", "network-acl-updated", "network-address-set"),
  );
  return (
    <>
      <div class="adder">
        <TextField label="Source address" of={source} onEnter={explain} />
        <TextField label="Destination address" of={destination} onEnter={explain} />
        <SelectField label="Protocol" of={protocol} options={["tcp", "udp", "icmp"]} />
        {protocol.value !== "icmp" && <TextField label="Destination port" of={port} onEnter={explain} />}
        <button type="button" onClick={explain}>
          Explain
        </button>
      </div>
      {asked.value && (
        <Loaded from={decision}>
          {({ action, steps, note }) => (
            <Card title="Decision" tools={<Badge text={action} />}>
              {note && <p>{note}</p>}
              <Facts of={Object.fromEntries(steps.map(stepFact))} />
            </Card>
          )}
        </Loaded>
      )}
    </>
  );
}

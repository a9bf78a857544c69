import type { Sink } from "../../api/types";
import { path } from "../../api/urls";
import { jobRequest } from "../../changes/jobs";
import { ConfigEditor } from "../../editors/config";
import { keysOf } from "../../editors/keys";
import { ParsedField } from "../../editors/typed";
import { anyEvent, useLive } from "../../live/query";
import { propose } from "../../review/review";
import { Badge, Card, Facts, When } from "../../widgets/basics";
import { ManyField } from "../../widgets/fields";
import { descriptionColumn } from "../columns";
import { defineView } from "./view";

interface SinkState {
  delivered: number;
  lag: number;
  dead_letters: number;
  failing: boolean;
  last_error: string;
  last_delivered_at: string;
}

const useDelivery = (name: string) => useLive<SinkState>(path`/1.0/sinks/${name}/state`, anyEvent).data;

function DeliveryBadge({ name }: { name: string }) {
  const state = useDelivery(name);
  return state ? <Badge text={state.failing ? "failing" : "delivering"} /> : null;
}

const sinkAction = (label: string, url: string, effect: string) => ({
  label,
  run: () => propose(label, [[jobRequest(label, url, {}, effect)]]),
});

function Delivery({ name }: { name: string }) {
  const state = useDelivery(name);
  if (!state) return null;
  return (
    <Card title="Delivery" tools={<DeliveryBadge name={name} />}>
      <Facts
        of={{
          Delivered: state.delivered,
          "Pending events": state.lag,
          "Dead letters": state.dead_letters,
          "Last delivery": <When time={state.last_delivered_at} />,
          "Last error": state.last_error,
        }}
      />
    </Card>
  );
}

const subjects =
  "project.kind.name.verb, one per line. * matches one part, and > the rest. Empty: all events; for mail and chat, failures.";

export const sinkView = defineView<Sink>({
  home: [["readers"], "Event readers"],
  columns: [
    { title: "Type", value: ({ type }) => type },
    { title: "State", cell: ({ name }) => <DeliveryBadge name={name} /> },
    {
      title: "Subjects",
      value: ({ filter, type, types }) =>
        filter.join(" ") || (["mail", "chat"].includes(type) && types.length === 0 ? "(failures)" : ">"),
      look: "code",
      minor: true,
    },
    descriptionColumn,
  ],
  hint: "A sink sends the server's events to a webhook, NATS, Loki, syslog, OTLP or a file, or notifies people by mail or chat.",
  fields: {
    filter: (of) => (
      <ParsedField label="Subjects" type="strings" of={of} help={subjects} example={["default.instance.>"]} />
    ),
    types: (of) => (
      <ManyField label="Event types" of={of} options={["lifecycle", "operation"]} help="The default is both." />
    ),
    config: (of, { type }) => (
      <ConfigEditor of={of} keys={keysOf(`sink-${type}`)} usual={["url", "path", "from", "to", "format"]} />
    ),
  },
  actions: ({ name }) => [
    sinkAction(
      "Send test message",
      path`/1.0/sinks/${name}/test`,
      "Sends one message, and reports whether the receiver took it.",
    ),
    sinkAction(
      "Resend dead letters",
      path`/1.0/sinks/${name}/dead-letters`,
      "Sends the refused events again, and deletes those that the receiver takes.",
    ),
  ],
  createFields: ["type", "description", "filter", "types", "config"],
  initial: () => ({ type: "webhook" }),
  tabs: ({ name }, editor) => [["Configuration", () => [<Delivery key="delivery" name={name} />, editor()]]],
});

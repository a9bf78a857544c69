import type { Sink } from "../../api/types";
import { path } from "../../api/urls";
import { ConfigEditor } from "../../editors/config";
import { keysOf } from "../../editors/keys";
import { ParsedField } from "../../editors/typed";
import { anyEvent, useLive } from "../../live/query";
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

function Delivery({ name }: { name: string }) {
  const state = useLive<SinkState>(path`/1.0/sinks/${name}/state`, anyEvent).data;
  if (!state) return null;
  return (
    <Card title="Delivery" tools={<Badge text={state.failing ? "failing" : "delivering"} />}>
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

const subjects = "project.kind.name.verb, one per line. * matches one part, and > the rest. Empty: all events.";

export const sinkView = defineView<Sink>({
  home: [["readers"], "Event readers"],
  columns: [
    { title: "Type", value: ({ type }) => type },
    { title: "Subjects", value: ({ filter }) => filter.join(" ") || ">", look: "code", minor: true },
    descriptionColumn,
  ],
  hint: "A sink sends the server's events to a webhook, NATS, Loki, syslog or a file.",
  fields: {
    filter: (of) => (
      <ParsedField label="Subjects" type="strings" of={of} help={subjects} example={["default.instance.>"]} />
    ),
    types: (of) => (
      <ManyField label="Event types" of={of} options={["lifecycle", "operation"]} help="The default is both." />
    ),
    config: (of, { type }) => <ConfigEditor of={of} keys={keysOf(`sink-${type}`)} usual={["url", "path"]} />,
  },
  createFields: ["type", "description", "filter", "types", "config"],
  initial: () => ({ type: "webhook" }),
  tabs: ({ name }, editor) => [["Configuration", () => [<Delivery key="delivery" name={name} />, editor()]]],
});

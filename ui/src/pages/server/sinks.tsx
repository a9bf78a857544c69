import { useSignal } from "@preact/signals";
import { Plus } from "lucide-preact";
import type { Config, Sink, Subscription } from "../../api/types";
import { sinkCreation } from "../../changes/resources";
import { subscriptionDeletion } from "../../changes/server";
import { sinkThing, urlOf } from "../../changes/things";
import { ConfigEditor } from "../../editors/config";
import { Editor, part } from "../../editors/editor";
import { keysOf, kindsOf } from "../../editors/keys";
import { about, useLive } from "../../live/query";
import { propose, ReviewDialog } from "../../review/review";
import { deleteAction } from "../../review/usual_actions";
import { Badge, Card, Empty, Facts, Loaded, When } from "../../widgets/basics";
import { openDialog } from "../../widgets/dialog";
import { ManyField, SelectField, TextField } from "../../widgets/fields";
import { Page, Tabs } from "../../widgets/page";
import { href } from "../../widgets/router";
import { Table } from "../../widgets/table";
import { descriptionColumn, nameColumn } from "../columns";

// How far a sink or a reader has come moves with every event.
const anyEvent = () => true;

function CreateForm() {
  const [name, type, filter, config] = [useSignal(""), useSignal("webhook"), useSignal(""), useSignal<Config>({})];
  const typed = name.value.trim();
  const jobs = typed
    ? [[sinkCreation(typed, type.value, config.value, filter.value.split(/[\s,]+/).filter(Boolean))]]
    : "Give it a name.";
  return (
    <ReviewDialog title="Create sink" verb="Create" jobs={jobs}>
      <div class="row">
        <TextField label="Name" of={name} />
        <SelectField label="Type" of={type} options={kindsOf("sink-")} />
      </div>
      <TextField
        label="Subjects"
        of={filter}
        placeholder="default.instance.>"
        help="project.kind.name.verb, where * is one part and > the rest. Empty: all events."
      />
      <ConfigEditor of={config} keys={keysOf(`sink-${type.value}`)} usual={["url", "path"]} />
    </ReviewDialog>
  );
}

function Sinks() {
  return (
    <Loaded from={useLive<Sink[]>("/1.0/sinks?recursion=1", about("sink"))}>
      {(rows) => (
        <Table<Sink>
          label="Sinks"
          rows={rows}
          keyOf={({ name }) => name}
          columns={[
            nameColumn(({ name }) => ["sinks", name]),
            { title: "Type", value: ({ type }) => type },
            { title: "Subjects", value: ({ filter }) => filter.join(" ") || ">", look: "code", minor: true },
            descriptionColumn,
          ]}
          actions={({ name }) => [deleteAction(sinkThing(name))]}
          empty={<Empty title="No sinks">A sink sends the server's events to a webhook, to NATS or into a file.</Empty>}
        />
      )}
    </Loaded>
  );
}

function Subscriptions() {
  const list = useLive<Subscription[]>("/1.0/events/subscriptions?recursion=1", anyEvent);
  // No event tells of subscriptions.
  const forget = (name: string) => ({
    label: "Delete",
    danger: true,
    run: () => propose("Delete", [[subscriptionDeletion(name)]], { danger: true, onDone: () => list.renew() }),
  });
  return (
    <Loaded from={list}>
      {(rows) => (
        <Table<Subscription>
          label="Durable subscriptions"
          rows={rows}
          keyOf={({ name }) => name}
          columns={[
            { title: "Name", value: ({ name }) => name },
            { title: "Reader", cell: ({ connected }) => <Badge text={connected ? "connected" : "away"} /> },
            { title: "Events behind", value: ({ lag }) => lag, look: "number" },
            { title: "Acknowledged", cell: (one) => <When time={one.acknowledged_at} />, minor: true },
          ]}
          actions={({ name }) => [forget(name)]}
          empty={
            <Empty title="No durable subscriptions">The server remembers for each how far its reader has come.</Empty>
          }
        />
      )}
    </Loaded>
  );
}

export function SinksPage() {
  return (
    <Page
      title="Event readers"
      actions={[{ label: "Create sink", icon: Plus, primary: true, run: () => openDialog(<CreateForm />) }]}
    >
      <Tabs
        at={["readers"]}
        of={[
          ["Sinks", () => <Sinks />],
          ["Subscriptions", () => <Subscriptions />],
        ]}
      />
    </Page>
  );
}

interface SinkState {
  delivered: number;
  lag: number;
  dead_letters: number;
  failing: boolean;
  last_error: string;
  last_delivered_at: string;
}

export function SinkPage({ name }: { name: string }) {
  const thing = sinkThing(name);
  const query = useLive<Sink>(thing.url, about("sink"));
  const state = useLive<SinkState>(urlOf(thing, "/state"), anyEvent).data;
  return (
    <Page
      title={name}
      within={["readers", "Event readers"]}
      beside={state && <Badge text={state.failing ? "failing" : "delivering"} />}
      actions={query.data && [deleteAction(thing, href(["readers"]))]}
    >
      {state && (
        <Card title="Delivery">
          <Facts
            of={{
              Delivered: state.delivered,
              "Events behind": state.lag,
              "Given up": state.dead_letters,
              "Last delivery": <When time={state.last_delivered_at} />,
              "Last error": state.last_error,
            }}
          />
        </Card>
      )}
      <Editor
        thing={thing}
        query={query}
        writable={({ description, config, filter, types }) => ({ description, config, filter, types })}
        mayEdit
      >
        {(draft) => (
          <>
            <TextField label="Description" of={part(draft, "description")} />
            <ManyField
              label="Types of events"
              of={part(draft, "types")}
              options={["lifecycle", "operation"]}
              help="With none chosen it gets both. Its subjects are in the YAML."
            />
            <ConfigEditor of={part(draft, "config")} keys={keysOf(`sink-${query.data?.type}`)} />
          </>
        )}
      </Editor>
    </Page>
  );
}

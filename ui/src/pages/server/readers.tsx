import type { Subscription } from "../../api/types";
import { subscriptionDeletion } from "../../changes/server";
import { locate } from "../../live/kinds";
import { anyEvent, useLive } from "../../live/query";
import { propose } from "../../review/review";
import { Badge, Empty, Loaded, When } from "../../widgets/basics";
import { Page, Tabs } from "../../widgets/page";
import { Table } from "../../widgets/table";
import { createAction, ResourceTable } from "../resources/page";

function Subscriptions() {
  const list = useLive<Subscription[]>("/1.0/events/subscriptions?recursion=1", anyEvent);
  // Subscriptions have no events of their own.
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
            { title: "Reader", cell: ({ connected }) => <Badge text={connected ? "connected" : "disconnected"} /> },
            { title: "Pending events", value: ({ lag }) => lag, look: "number" },
            { title: "Acknowledged", cell: (one) => <When time={one.acknowledged_at} />, minor: true },
          ]}
          actions={({ name }) => [forget(name)]}
          empty={
            <Empty title="No durable subscriptions">The server stores the cursor of each subscription's reader.</Empty>
          }
        />
      )}
    </Loaded>
  );
}

export function ReadersPage() {
  const at = locate("sink");
  return (
    <Page title="Event readers" actions={[createAction({ at })]}>
      <Tabs
        at={["readers"]}
        of={[
          ["Sinks", () => <ResourceTable at={at} />],
          ["Subscriptions", () => <Subscriptions />],
        ]}
      />
    </Page>
  );
}

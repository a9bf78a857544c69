import type { Instance } from "../../api/types";
import { instanceThing, urlOf } from "../../changes/things";
import { rates, useFigures } from "../../live/figures";
import { clustered } from "../../live/session";
import { useTimeline } from "../../live/timeline";
import { tagsOf } from "../../text/filter";
import { moment, size, sizeText } from "../../text/units";
import { Actions } from "../../widgets/actions";
import { Card, Facts, Notice, When } from "../../widgets/basics";
import { href } from "../../widgets/router";
import { ofInstance } from "../activity/timeline";
import { marksOf, UsageCharts, useUsage } from "../usage";
import { mayDo } from "./actions";
import { ConditionNotices } from "./conditions";
import { type DailyJob, dailyAction } from "./daily_forms";
import { cardsOf, isMachine, isUp, measuresOf, memoryLimit, rootDisk, stateOf, Tags, typeText } from "./facts";

function Charts({ instance }: { instance: Instance }) {
  const { project, name, expanded_config: config } = instance;
  const all = measuresOf(instance);
  const traffic = (counter: "bytes_received" | "bytes_sent") =>
    rates(all, ({ state }) => cardsOf(state).reduce((sum, [, card]) => sum + card.counters[counter], 0));
  const live = {
    cpu: rates(all, ({ state }) => state.cpu.usage / 1e6),
    memory: all.map(({ time, state }): [number, number] => [time, state.memory.usage]),
    network_received: traffic("bytes_received"),
    network_sent: traffic("bytes_sent"),
  };
  const history = useUsage(urlOf(instanceThing(instance), "/usage"));
  const events = useTimeline(ofInstance(project, name)).data?.events;
  const cpus = Number(config["limits.cpu"] ?? (isMachine(instance) ? 1 : 0));
  if (!isUp(instance) && moment(instance.last_used_at) === undefined) return null;
  return (
    <UsageCharts
      history={history}
      limits={{ cpu: cpus * 1000 || undefined, memory: memoryLimit(instance) }}
      marks={marksOf(events)}
      live={live}
    />
  );
}

function Jobs({ of, jobs }: { of: Instance; jobs: DailyJob[] }) {
  return mayDo("can_edit", of) ? <Actions of={jobs.map((job) => dailyAction(job, of))} /> : null;
}

function Cards({ instance }: { instance: Instance }) {
  const described = cardsOf(stateOf(instance)).map(([name, { addresses, hwaddr }]) => [
    name,
    <>
      {addresses
        .filter(({ scope }) => scope === "global")
        .map(({ address, netmask }) => (
          <code key={address} class="line">
            {address}/{netmask}
          </code>
        ))}
      <code class="line faint">{hwaddr}</code>
    </>,
  ]);
  const configured = Object.entries(instance.expanded_devices).filter(([, { type }]) => type === "nic");
  const networks = configured.flatMap(([, { network }]) => network ?? []);
  const ports = Object.entries(instance.expanded_devices)
    .filter(([, { type }]) => type === "proxy")
    .map(([name, { listen, connect }]) => (
      <code key={name} class="line">
        {listen} → {connect}
      </code>
    ));
  const links = networks.map((name) => (
    <a key={name} class="line" href={href(["networks", name], instance.project)}>
      {name}
    </a>
  ));
  return (
    <Card title="Network">
      {configured.length === 0 ? (
        <p class="faint">The instance has no NIC.</p>
      ) : (
        <Facts
          of={{
            Networks: links.length > 0 && links,
            Ports: ports.length > 0 && ports,
            ...Object.fromEntries(described),
          }}
        />
      )}
      <Jobs of={instance} jobs={["port", "nic"]} />
    </Card>
  );
}

export function Overview({ instance }: { instance: Instance }) {
  const { project, name, expanded_config: config } = instance;
  useFigures({ instances: isUp(instance) ? [{ project, name }] : [] });
  const [state, [rootName = "", root] = []] = [stateOf(instance), rootDisk(instance.expanded_devices)];
  const used = state?.disk?.[rootName]?.usage ?? 0;
  return (
    <>
      <ConditionNotices instance={instance} />
      {instance.status === "Stopped" && instance.start_error && (
        <Notice tone="bad">The last start failed: {instance.start_error}</Notice>
      )}
      <div class="tiles">
        <Card title="General">
          <Facts
            of={{
              Description: instance.description,
              Type: `${typeText(instance)}, ${instance.architecture}${instance.ephemeral ? ", ephemeral" : ""}`,
              Image: config["image.description"],
              Member: clustered.value && (
                <a href={href(["cluster", "members", instance.location])}>{instance.location}</a>
              ),
              Profiles: instance.profiles.map((each) => (
                <a key={each} class="line" href={href(["profiles", each], project)}>
                  {each}
                </a>
              )),
              Created: <When time={instance.created_at} />,
              "Last started": <When time={instance.last_used_at} never="never" />,
              Tags: tagsOf(instance).length > 0 && <Tags of={instance} />,
            }}
          />
          <Jobs of={instance} jobs={["tags"]} />
        </Card>
        <Card title="Resources">
          <Facts
            of={{
              CPUs: config["limits.cpu"] ?? (instance.type === "container" ? "all" : "1"),
              Memory: config["limits.memory"] ?? (instance.type === "container" ? "no limit" : "1GiB"),
              Disk: [used > 0 && `${size(used)} used`, root?.size && `${sizeText(root.size)} in total`]
                .filter(Boolean)
                .join(", "),
              Pool: root?.pool && <a href={href(["pools", root.pool])}>{root.pool}</a>,
              Processes: state && state.processes > 0 && state.processes,
            }}
          />
          <Jobs of={instance} jobs={["limits", "size", "disk"]} />
        </Card>
        <Cards instance={instance} />
      </div>
      <Charts instance={instance} />
    </>
  );
}

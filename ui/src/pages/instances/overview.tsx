import type { Instance } from "../../api/types";
import { rates, useFigures } from "../../live/figures";
import { clustered } from "../../live/session";
import { percent, size, sizeRate } from "../../text/units";
import { Card, Facts, When } from "../../widgets/basics";
import { Chart } from "../../widgets/chart";
import { href } from "../../widgets/router";
import { cardsOf, isUp, measuresOf, processorUse, rootDisk, stateOf, typeText } from "./facts";

function Charts({ instance }: { instance: Instance }) {
  const all = measuresOf(instance);
  const traffic = (name: string, counter: "bytes_received" | "bytes_sent") => ({
    name,
    points: rates(all, ({ state }) => cardsOf(state).reduce((sum, [, card]) => sum + card.counters[counter], 0)),
  });
  const memory = all.map(({ time, state }): [number, number] => [time, state.memory.usage]);
  return (
    <div class="tiles charts">
      <Chart
        title="CPU"
        series={[{ name: "usage, relative to one core", points: processorUse(all) }]}
        format={percent}
        least={0.1}
      />
      <Chart title="Memory" series={[{ name: "used", points: memory }]} format={size} least={2 ** 23} />
      <Chart
        title="Network"
        series={[traffic("in", "bytes_received"), traffic("out", "bytes_sent")]}
        format={sizeRate}
        least={2 ** 12}
      />
    </div>
  );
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
        <Facts of={{ Networks: links.length > 0 && links, ...Object.fromEntries(described) }} />
      )}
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
      {isUp(instance) && <Charts instance={instance} />}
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
            }}
          />
        </Card>
        <Card title="Resources">
          <Facts
            of={{
              CPUs: config["limits.cpu"] ?? (instance.type === "container" ? "all" : "1"),
              Memory: config["limits.memory"] ?? (instance.type === "container" ? "no limit" : "1GiB"),
              Disk: [used > 0 && `${size(used)} used`, root?.size && `${root.size} in total`]
                .filter(Boolean)
                .join(", "),
              Pool: root?.pool && <a href={href(["pools", root.pool])}>{root.pool}</a>,
              Processes: state && state.processes > 0 && state.processes,
            }}
          />
        </Card>
        <Cards instance={instance} />
      </div>
    </>
  );
}

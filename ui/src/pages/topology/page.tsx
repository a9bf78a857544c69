import { useSignal } from "@preact/signals";
import type { Instance, Network } from "../../api/types";
import { useFigures } from "../../live/figures";
import { useInstances } from "../../live/instances";
import { locate } from "../../live/kinds";
import { useNetworks } from "../../live/lists";
import { useChassis, useLeases, useListeners, usePeers, useUplinks } from "../../live/networks";
import { networkHome } from "../../live/session";
import { instanceFilter } from "../../text/filter";
import { count } from "../../text/units";
import { Empty, Loaded, Notice } from "../../widgets/basics";
import { bound, SearchBox } from "../../widgets/fields";
import { Page } from "../../widgets/page";
import { parameter, project, setParameter } from "../../widgets/router";
import { isUp, stateOf } from "../instances/facts";
import { createAction } from "../resources/page";
import type { Lengths } from "./collapse";
import { Diagram } from "./diagram";
import { topologyOf } from "./topology";
import { flattened, idOf, type TreeNode } from "./tree";

interface Props {
  networks: Network[];
  instances: Instance[];
}

/** Asks for the metrics of the drawn instances that have a NIC outside OVN, since only those report its address. */
function useMeasuredAddresses(roots: TreeNode[], { networks, instances }: Props): void {
  const drawn = new Set(flattened(roots).map(({ id }) => id));
  const ovn = new Set(networks.filter(({ type }) => type === "ovn").map(({ name }) => name));
  const isNeeded = ({ name, expanded_devices }: Instance) =>
    Object.entries(expanded_devices).some(
      ([nic, { type, network = "" }]) => type === "nic" && !ovn.has(network) && drawn.has(idOf("nic", name, nic)),
    );
  const needed = instances.filter((one) => isUp(one) && isNeeded(one));
  useFigures({ instances: needed.map(({ project, name }) => ({ project, name })) });
}

function Topology({ networks, instances }: Props) {
  const here = project.value;
  const lengths = useSignal<Lengths>(new Map());
  const [leases, peers] = [useLeases(here, networks), usePeers(here, networks)];
  const forwards = useListeners(here, networks, "forwards");
  const balancers = useListeners(here, networks, "load-balancers");
  const data = {
    project: here,
    home: networkHome(here),
    networks,
    instances,
    uplinks: useUplinks(here),
    chassis: useChassis(here, networks).data ?? new Map(),
    leases: leases.data ?? new Map(),
    peers: peers.data ?? new Map(),
    forwards: forwards.data ?? new Map(),
    balancers: balancers.data ?? new Map(),
    stateOf,
  };
  const roots = topologyOf(data, lengths.value);
  useMeasuredAddresses(roots, data);
  const resize = (list: string, length: number) => {
    lengths.value = new Map(lengths.value).set(list, length);
  };
  const error = leases.error ?? peers.error ?? forwards.error ?? balancers.error;
  return (
    <>
      {error && <Notice tone="bad">The diagram is incomplete: {error.message}</Notice>}
      <Diagram roots={roots} onResize={resize} />
    </>
  );
}

function FilteredTopology({ networks, instances }: Props) {
  const sought = parameter("q");
  const matching = instances.filter(instanceFilter(sought));
  return (
    <>
      <div class="toolbar">
        <SearchBox
          label="Filter instances"
          placeholder="Filter instances: web  status:running"
          of={bound(sought, (text) => setParameter("q", text))}
        />
        <span class="faint count" role="status">
          {count(networks.length, "network")}, {matching.length < instances.length && `${matching.length} of `}
          {count(instances.length, "instance")}
        </span>
      </div>
      <Topology networks={networks} instances={matching} />
    </>
  );
}

function Contents({ networks, instances }: Props) {
  if (networks.length + instances.length > 0) return <FilteredTopology networks={networks} instances={instances} />;
  return (
    <Empty title="No networks yet">
      <p>The project's networks appear here with their routers, uplinks, peers and instances.</p>
    </Empty>
  );
}

export function TopologyPage() {
  const [networks, instances] = [useNetworks(project.value), useInstances(project.value)];
  return (
    <Page title="Network topology" actions={[createAction({ at: locate("network", project.value) })]}>
      <Loaded from={networks}>
        {(all) => (
          <Loaded from={instances}>
            {(found) => <Contents networks={all.filter(({ managed }) => managed)} instances={found} />}
          </Loaded>
        )}
      </Loaded>
    </Page>
  );
}

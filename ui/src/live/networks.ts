import { useEffect, useRef } from "preact/hooks";
import { asApiError, get } from "../api/http";
import { inTurns } from "../api/turns";
import type { Lease, Listener, Network, NetworkState, Peer } from "../api/types";
import { inProject, path } from "../api/urls";
import { uplinkOf } from "../text/ovn";
import { about, type Concerns, Query, usage, useLive, useQuery } from "./query";
import { networkHome, session } from "./session";

// What the API has only per network, read for several networks. Each result is a map by network name.

const listTurn = inTurns(3);
const stateTurn = inTurns(2); // separate, because these requests wait for OVN
const chassisPauses = [1000, 4000, 15_000]; // milliseconds

const networkChanges = about("network-created", "network-updated", "network-renamed", "network-deleted");
const nicChanges = about("profile-updated", "instance-started", ...usage);

const namesOf = (networks: Network[], ...types: string[]) =>
  networks.filter(({ type }) => types.includes(type)).map(({ name }) => name);

/** The last result stays while the names change. A network for which `read` returns nothing has no entry. */
function useEach<T>(project: string, names: string[], read: (name: string) => Promise<T | undefined>, on: Concerns) {
  const current = useRef(names);
  current.current = names;
  const readAll = async () => {
    const found = new Map<string, T>();
    const add = async (name: string) => {
      const value = await read(name);
      if (value !== undefined) found.set(name, value);
    };
    await Promise.all(current.current.map(add));
    return { metadata: found };
  };
  const query = useQuery(project, () => new Query(readAll, on));
  const key = JSON.stringify(names);
  const known = useRef(key);
  useEffect(() => {
    if (known.current !== key) query.renew();
    known.current = key;
  }, [key]);
  return query;
}

/** Returns nothing if the network has been deleted meanwhile, or the user may not read the list. */
function listReader<T>(project: string, collection: string) {
  return (name: string) =>
    listTurn(() => get<T[]>(inProject(path`/1.0/networks/${name}/${collection}?recursion=1`, project))).catch(
      (problem) => ([403, 404].includes(asApiError(problem).status) ? undefined : Promise.reject(problem)),
    );
}

/** Of OVN networks, which allocate an address when the NIC is configured. */
export function useLeases(project: string, networks: Network[]) {
  const on: Concerns = (event) =>
    networkChanges(event) || (nicChanges(event) && [project, "default"].includes(event.project ?? "default"));
  return useEach(project, namesOf(networks, "ovn"), listReader<Lease>(project, "leases"), on);
}

/** The status of a peer also changes with the peers and networks of other projects. */
export function usePeers(project: string, networks: Network[]) {
  const on = about("network-peer", "network-deleted", "network-renamed");
  return useEach(project, namesOf(networks, "ovn"), listReader<Peer>(project, "peers"), on);
}

export function useListeners(project: string, networks: Network[], collection: "forwards" | "load-balancers") {
  const on = about(`network-${collection.slice(0, -1)}`);
  return useEach(project, namesOf(networks, "ovn", "bridge"), listReader<Listener>(project, collection), on);
}

/**
 * The active gateway chassis of each OVN network with an uplink. There is no entry while OVN does not answer.
 * A request can fail while OVN reconnects, so a missing chassis is asked for a few more times.
 */
export function useChassis(project: string, networks: Network[]) {
  const names = networks.filter(uplinkOf).map(({ name }) => name);
  const read = (name: string) =>
    stateTurn(() => get<NetworkState>(inProject(path`/1.0/networks/${name}/state`, project))).then(
      ({ ovn }) => ovn?.chassis,
      () => undefined,
    );
  const on = about("network-updated", "network-repaired", "network-gateway-changed", "cluster", "warning");
  const query = useEach(project, names, read, on);
  const missing = query.data ? names.filter((name) => !query.data?.get(name)) : [];
  useEffect(() => {
    const timers = missing.length > 0 ? chassisPauses.map((pause) => setTimeout(() => query.renew(), pause)) : [];
    return () => timers.forEach(clearTimeout);
  }, [JSON.stringify(missing)]);
  return query;
}

/** For a project with its own networks: those of project default that can be uplinks, as far as the user sees them. */
export function useUplinks(project: string): Network[] {
  const mayRead = networkHome(project) !== "default" && session.value?.projects.some(({ name }) => name === "default");
  const all = useLive<Network[]>(mayRead ? "/1.0/networks?recursion=1" : undefined, networkChanges).data ?? [];
  return all.filter(canBeUplink);
}

export const canBeUplink = ({ managed, type }: Network) => managed && (type === "bridge" || type === "physical");

import type { Config, Located, Resource, ResourceKind } from "../api/types";
import { urlFor, withQuery } from "../api/urls";
import type { Change, Job } from "./change";
import { busLine, line, pairs, repeated } from "./commands";
import { creation, type Thing } from "./things";

interface Spelling {
  /** The bus methods that return and create a resource. */
  get: string;
  create: string;
  /** The arguments of `lxc COMMAND create NAME`, for the kinds that every release of `lxc` has. */
  lxc?: (config: Config, body: Resource) => string[];
}

// Other kinds are shown with `troupe` commands or `lxc query`, and without a bus call.
const spellings: Record<string, Spelling> = {
  project: { get: "project", create: "createProject", lxc: (config) => repeated("-c", pairs(config)) },
  profile: { get: "profiles.get", create: "profiles.create", lxc: () => [] },
  network: {
    get: "networks.get",
    create: "networks.create",
    lxc: (config, { type }) => [`--type=${type}`, ...pairs(config)],
  },
  storage_pool: {
    get: "pools.get",
    create: "pools.create",
    lxc: (config, body) => [`${body.driver}`, ...pairs(config)],
  },
  sink: { get: "sink", create: "createSink" },
  backup_job: { get: "backupJobs.get", create: "backupJobs.create" },
  replication_job: { get: "replicationJobs.get", create: "replicationJobs.create" },
  group: { get: "auth.groups.get", create: "auth.groups.create" },
  identity_provider_group: { get: "auth.providerGroups.get", create: "auth.providerGroups.create" },
};

/** The title within a sentence: "network ACL". */
export const nounOf = ({ title }: ResourceKind) => title.charAt(0).toLowerCase() + title.slice(1);

export function resourceThing({ kind, names, project }: Located): Thing {
  const [spelling, name = ""] = [spellings[kind.type], names.at(-1)];
  const command = `${spelling?.lxc ? "lxc" : "troupe"} ${kind.command}`;
  return {
    noun: nounOf(kind),
    name,
    project: kind.in_project ? project : undefined,
    url: urlFor(kind.url, names),
    bus: spelling && `${spelling.get}(${name})`,
    lxc: kind.command ? (verb) => [...`${command} ${verb}`.split(" "), ...names] : undefined,
  };
}

export function resourceCreation(at: Located, body: Resource): Change {
  const { noun, url, project } = resourceThing(at);
  const [spelling, name] = [spellings[at.kind.type], String(body[at.kind.name_field])];
  const words = spelling?.lxc && [
    at.kind.command,
    "create",
    name,
    ...spelling.lxc((body.config ?? {}) as Config, body),
  ];
  return creation({ noun, name, collection: url.replace("/1.0/", ""), project, body, words, bus: spelling?.create });
}

// Keys that each member of a cluster has for itself.
const memberKeys = [
  "source",
  "source.wipe",
  "size",
  "zfs.pool_name",
  "lvm.vg_name",
  "lvm.thinpool_name",
  "parent",
  "bridge.external_interfaces",
  "bgp.ipv4.nexthop",
  "bgp.ipv6.nexthop",
  "fan.underlay_address",
];

/** In a cluster, a network or a pool takes each member's own keys first, and then the others. OVN has no such keys. */
export function creationJob(at: Located, body: Resource, members: string[]): Job {
  const collection = { network: "networks", storage_pool: "pools" }[at.kind.type];
  if (!collection || members.length === 0 || body.type === "ovn") return [resourceCreation(at, body)];
  const part = (own: boolean) => {
    const keys = Object.entries(body.config ?? {}).filter(([key]) => memberKeys.includes(key) === own);
    return resourceCreation(at, { ...body, config: Object.fromEntries(keys) });
  };
  const prepared = members.map((target): Change => {
    const change = part(true);
    return {
      ...change,
      title: `Prepare on member ${target}`,
      url: withQuery(change.url, { target }),
      unplanned: "The member-specific keys are stored.",
      commands: change.commands.map((each) => `${each} ${line(undefined, "--target", target)}`),
      bus: busLine(change.project, `on(${target}).${collection}.prepare`, change.body),
    };
  });
  return [...prepared, { ...part(false), unplanned: "All members create the resource." }];
}

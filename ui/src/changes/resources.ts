import type { Config } from "../api/types";
import { withQuery } from "../api/urls";
import type { Change, Job } from "./change";
import { busLine, line, pairs, repeated } from "./commands";
import { creation } from "./things";

export function profileCreation(project: string, name: string, description: string): Change {
  const words = ["profile", "create", name];
  return creation({
    noun: "profile",
    collection: "profiles",
    project,
    body: { name, description },
    words,
    bus: "profiles.create",
  });
}

export function projectCreation(name: string, description: string, config: Config): Change {
  const words = ["project", "create", name, ...repeated("-c", pairs(config))];
  return creation({
    noun: "project",
    collection: "projects",
    body: { name, description, config },
    words,
    bus: "createProject",
  });
}

export function sinkCreation(name: string, type: string, config: Config, filter: string[]): Change {
  return creation({ noun: "sink", collection: "sinks", body: { name, type, config, filter }, bus: "createSink" });
}

// Keys that each member of a cluster has for itself.
const memberKeys = ["source", "size", "parent", "bridge.external_interfaces"];

/** A cluster takes each member's own keys first, then the others. */
function inCluster(members: string[], config: Config, make: (config: Config) => Change): Job {
  if (members.length === 0) return [make(config)];
  const part = (own: boolean) =>
    Object.fromEntries(Object.entries(config).filter(([key]) => memberKeys.includes(key) === own));
  const prepared = members.map((target): Change => {
    const change = make(part(true));
    const collection = change.url.includes("networks") ? "networks" : "pools";
    return {
      ...change,
      title: `Prepare it on ${target}`,
      url: withQuery(change.url, { target }),
      unplanned: "The member's own keys are noted.",
      commands: change.commands.map((each) => `${each} ${line(undefined, "--target", target)}`),
      bus: busLine(change.project, `on(${target}).${collection}.prepare`, change.body),
    };
  });
  return [...prepared, { ...make(part(false)), unplanned: "All members set it up." }];
}

export function poolCreation(name: string, driver: string, all: Config, members: string[]): Job {
  return inCluster(members, all, (config) => {
    const words = ["storage", "create", name, driver, ...pairs(config)];
    return creation({
      noun: "pool",
      collection: "storage-pools",
      body: { name, driver, config },
      words,
      bus: "pools.create",
    });
  });
}

export function networkCreation(project: string, name: string, type: string, all: Config, members: string[]): Job {
  return inCluster(members, all, (config) => {
    const words = ["network", "create", name, `--type=${type}`, ...pairs(config)];
    return creation({
      noun: "network",
      collection: "networks",
      project,
      body: { name, type, config },
      words,
      bus: "networks.create",
    });
  });
}

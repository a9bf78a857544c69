import { get } from "../api/http";
import type { Group, Image, Member, MemberGroup, Network, Pool, Profile, Volume } from "../api/types";
import { path, withQuery } from "../api/urls";
import { allProjects } from "./instances";
import { locate, useResource } from "./kinds";
import { scopeQuery } from "./overview";
import { about, Query, usage, useLive, useQuery } from "./query";
import { clustered, withRights } from "./session";

// The lists that several pages show or choose from, and the events that change them.

const listed = (url: string, type: string, project?: string) =>
  withRights(withQuery(url, { recursion: 1, ...(project && scopeQuery(project)) }), type);

export const poolEvents = ["storage", "profile", "image", "instance-snapshot", ...usage];
export const poolChanges = about(...poolEvents);

export const useProfiles = (project: string) => useResource<Profile[]>(locate("profile", project));
export const useNetworks = (project: string) => useResource<Network[]>(locate("network", project));
export const useGroups = () => useResource<Group[]>(locate("group"));
export const usePools = (project: string) => useResource<Pool[]>(locate("storage_pool", project), poolEvents);

export const useImages = (project: string) =>
  useLive<Image[]>(listed("/1.0/images", "image", project), about("image", "project"));

export const useMembers = () =>
  useLive<Member[]>(clustered.value ? "/1.0/cluster/members?recursion=1" : undefined, about("cluster"));

export const useMemberGroups = () =>
  useLive<MemberGroup[]>(clustered.value ? "/1.0/cluster/groups?recursion=1" : undefined, about("cluster"));

/** Pool by pool, since only there the server tells the caller's rights on each. */
async function readVolumes(project: string) {
  const pools = await get<Pool[]>(
    withQuery("/1.0/storage-pools", { recursion: 1, project: project !== allProjects && project }),
  );
  const of = ({ name }: Pool) =>
    get<Volume[]>(listed(path`/1.0/storage-pools/${name}/volumes/custom`, "storage_volume", project));
  const all = await Promise.all(pools.filter(({ status }) => status !== "Pending").map(of));
  return { metadata: all.flat().filter(({ name }) => !name.includes("/")) };
}

/** The custom volumes of all pools, without their snapshots. */
export const useVolumes = (project: string) =>
  useQuery(project, () => new Query(() => readVolumes(project), poolChanges));

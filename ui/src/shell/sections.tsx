import {
  Activity,
  Boxes,
  ChartLine,
  Database,
  FolderKanban,
  HardDrive,
  History,
  KeyRound,
  Layers,
  type LucideIcon,
  Network,
  Package,
  Radio,
  Server,
  Settings,
  TriangleAlert,
} from "lucide-preact";
import type { VNode } from "preact";
import { clustered, mayInProject, mayOnServer, session } from "../live/session";
import { follows } from "../live/stream";
import { MetricsPage } from "../pages/activity/metrics";
import { OperationPage, OperationsPage } from "../pages/activity/operations";
import { TimelinePage } from "../pages/activity/timeline";
import { WarningsPage } from "../pages/activity/warnings";
import { ImagePage, ImagesPage } from "../pages/images/images";
import { CreatePage } from "../pages/instances/create";
import { InstancePage } from "../pages/instances/detail";
import { InstancesPage } from "../pages/instances/list";
import { NetworkPage, NetworksPage } from "../pages/networks";
import { ProfilePage, ProfilesPage } from "../pages/profiles";
import { ProjectPage, ProjectsPage } from "../pages/projects";
import { AccessPage } from "../pages/server/access";
import { ClusterPage, MemberPage } from "../pages/server/cluster";
import { GroupPage } from "../pages/server/group";
import { SettingsPage } from "../pages/server/settings";
import { SinkPage, SinksPage } from "../pages/server/sinks";
import { PoolPage, PoolsPage } from "../pages/storage/pools";
import { VolumePage, VolumesPage } from "../pages/storage/volumes";
import { project } from "../widgets/router";

export interface Section {
  /** The first part of its addresses. */
  at: string;
  title: string;
  icon: LucideIcon;
  /** After "g", this key goes there. */
  key: string;
  group: "Project" | "Activity" | "Server";
  /** Whether the caller has anything to see there; if not given, everybody has. */
  shown?: () => boolean;
}

const isAdministrator = () => session.value?.rights === "all";

export const sections: Section[] = [
  { at: "instances", title: "Instances", icon: Boxes, key: "i", group: "Project" },
  { at: "images", title: "Images", icon: Package, key: "g", group: "Project" },
  { at: "profiles", title: "Profiles", icon: Layers, key: "p", group: "Project" },
  { at: "networks", title: "Networks", icon: Network, key: "n", group: "Project" },
  { at: "volumes", title: "Volumes", icon: HardDrive, key: "v", group: "Project" },
  {
    at: "timeline",
    title: "Timeline",
    icon: History,
    key: "t",
    group: "Activity",
    shown: () => follows(project.value),
  },
  { at: "operations", title: "Operations", icon: Activity, key: "o", group: "Activity" },
  {
    at: "metrics",
    title: "Metrics",
    icon: ChartLine,
    key: "m",
    group: "Activity",
    shown: () => mayInProject("can_view_metrics", project.value),
  },
  {
    at: "warnings",
    title: "Warnings",
    icon: TriangleAlert,
    key: "w",
    group: "Activity",
    shown: () => mayOnServer("can_view_warnings"),
  },
  { at: "projects", title: "Projects", icon: FolderKanban, key: "j", group: "Server" },
  { at: "pools", title: "Storage pools", icon: Database, key: "d", group: "Server" },
  {
    at: "cluster",
    title: "Cluster",
    icon: Server,
    key: "c",
    group: "Server",
    shown: () => clustered.value || isAdministrator(),
  },
  {
    at: "access",
    title: "Access",
    icon: KeyRound,
    key: "a",
    group: "Server",
    shown: () => mayOnServer("can_view_identities") || mayOnServer("can_view_groups"),
  },
  { at: "readers", title: "Event readers", icon: Radio, key: "e", group: "Server", shown: isAdministrator },
  { at: "settings", title: "Settings", icon: Settings, key: "s", group: "Server" },
];

export const shownSections = () => sections.filter(({ shown }) => shown?.() ?? true);

/** By the first part of the address, and given the others. */
export const pages: Record<string, (first: string | undefined, second: string | undefined) => VNode> = {
  instances: (name) => (name ? <InstancePage key={name} name={name} /> : <InstancesPage />),
  create: () => <CreatePage />,
  images: (id) => (id ? <ImagePage key={id} fingerprint={id} /> : <ImagesPage />),
  profiles: (name) => (name ? <ProfilePage key={name} name={name} /> : <ProfilesPage />),
  networks: (name) => (name ? <NetworkPage key={name} name={name} /> : <NetworksPage />),
  volumes: (pool, name) =>
    pool && name ? <VolumePage key={`${pool}/${name}`} pool={pool} name={name} /> : <VolumesPage />,
  timeline: () => <TimelinePage />,
  operations: (id) => (id ? <OperationPage id={id} /> : <OperationsPage />),
  metrics: () => <MetricsPage />,
  warnings: () => <WarningsPage />,
  projects: (name) => (name ? <ProjectPage key={name} name={name} /> : <ProjectsPage />),
  pools: (name) => (name ? <PoolPage key={name} name={name} /> : <PoolsPage />),
  cluster: (part, name) => (part === "members" && name ? <MemberPage key={name} name={name} /> : <ClusterPage />),
  access: () => <AccessPage />,
  groups: (name) => (name ? <GroupPage key={name} name={name} /> : <AccessPage />),
  readers: () => <SinksPage />,
  sinks: (name) => (name ? <SinkPage key={name} name={name} /> : <SinksPage />),
  settings: () => <SettingsPage />,
};

/** The section of the pages that have none of their own. */
export const sectionOf: Record<string, string> = { create: "instances", groups: "access", sinks: "readers" };

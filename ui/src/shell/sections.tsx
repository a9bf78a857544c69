import {
  Activity,
  Archive,
  Boxes,
  ChartLine,
  Cloud,
  Database,
  FolderKanban,
  Globe,
  HardDrive,
  History,
  KeyRound,
  Layers,
  LayoutDashboard,
  ListTree,
  type LucideIcon,
  Network,
  Package,
  Radio,
  Server,
  Settings,
  Shapes,
  Shield,
  Trash2,
  TriangleAlert,
  Waypoints,
} from "lucide-preact";
import type { VNode } from "preact";
import { childrenOf, segmentOf } from "../live/kinds";
import { clustered, mayInProject, mayOnServer, session } from "../live/session";
import { follows } from "../live/stream";
import { MetricsPage } from "../pages/activity/metrics";
import { OperationPage, OperationsPage } from "../pages/activity/operations";
import { TimelinePage } from "../pages/activity/timeline";
import { WarningsPage } from "../pages/activity/warnings";
import { BackupsPage } from "../pages/backups/page";
import { CloudPage } from "../pages/cloud/page";
import { ImagePage, ImagesPage } from "../pages/images/images";
import { CreatePage } from "../pages/instances/create";
import { InstancePage } from "../pages/instances/detail";
import { InstancesPage } from "../pages/instances/list";
import { OverviewPage } from "../pages/overview/page";
import { ResourcePage } from "../pages/resources/page";
import { viewOf } from "../pages/resources/views";
import { AccessPage } from "../pages/server/access";
import { ClusterPage, MemberPage } from "../pages/server/cluster";
import { ReadersPage } from "../pages/server/readers";
import { SettingsPage } from "../pages/server/settings";
import { TrashPage } from "../pages/storage/trash";
import { VolumePage, VolumesPage } from "../pages/storage/volumes";
import { TopologyPage } from "../pages/topology/page";
import { plural } from "../text/names";
import { project } from "../widgets/router";

/** In the order of the navigation. */
export const groups = ["Project", "Network", "Storage", "Activity", "Server"] as const;

export interface Section {
  /** The first part of its addresses. */
  at: string;
  title: string;
  icon: LucideIcon;
  /** After "g", this key goes there. */
  key?: string;
  group: (typeof groups)[number];
  /** Whether the caller has anything to see there; if not given, everybody has. */
  shown?: () => boolean;
}

const isAdministrator = () => session.value?.rights === "all";

const sections: Section[] = [
  { at: "overview", title: "Overview", icon: LayoutDashboard, key: "h", group: "Project" },
  { at: "instances", title: "Instances", icon: Boxes, key: "i", group: "Project" },
  { at: "images", title: "Images", icon: Package, key: "g", group: "Project" },
  { at: "profiles", title: "Profiles", icon: Layers, key: "p", group: "Project" },
  { at: "networks", title: "Networks", icon: Network, key: "n", group: "Network" },
  { at: "network-acls", title: "ACLs", icon: Shield, group: "Network" },
  { at: "network-address-sets", title: "Address sets", icon: ListTree, group: "Network" },
  { at: "network-zones", title: "DNS zones", icon: Globe, group: "Network" },
  { at: "topology", title: "Network topology", icon: Waypoints, key: "y", group: "Network" },
  { at: "pools", title: "Storage pools", icon: Database, key: "d", group: "Storage" },
  { at: "volumes", title: "Volumes", icon: HardDrive, key: "v", group: "Storage" },
  { at: "backups", title: "Backups", icon: Archive, key: "b", group: "Storage" },
  { at: "trash", title: "Trash", icon: Trash2, group: "Storage" },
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
  {
    at: "cluster",
    title: "Cluster",
    icon: Server,
    key: "c",
    group: "Server",
    shown: () => clustered.value || isAdministrator(),
  },
  { at: "cloud", title: "Cloud", icon: Cloud, group: "Server", shown: isAdministrator },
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

/** The sections above, and one for each top-level kind whose list is not on one of their pages. */
export function shownSections(): Section[] {
  const derived = childrenOf("")
    .filter((kind) => !viewOf(kind).home && !sections.some(({ at }) => at === segmentOf(kind)))
    .map(
      (kind): Section => ({
        at: segmentOf(kind),
        title: plural(kind.title),
        icon: Shapes,
        group: kind.in_project ? "Project" : "Server",
      }),
    );
  return [...sections.filter(({ shown }) => shown?.() ?? true), ...derived];
}

/** By the first part of the address, and given the others. */
const pages: Record<string, (first: string | undefined, second: string | undefined) => VNode> = {
  instances: (name) => (name ? <InstancePage key={name} name={name} /> : <InstancesPage />),
  overview: () => <OverviewPage />,
  backups: () => <BackupsPage />,
  create: () => <CreatePage />,
  images: (id) => (id ? <ImagePage key={id} fingerprint={id} /> : <ImagesPage />),
  volumes: (pool, name) =>
    pool && name ? <VolumePage key={`${pool}/${name}`} pool={pool} name={name} /> : <VolumesPage />,
  trash: () => <TrashPage />,
  topology: () => <TopologyPage />,
  timeline: () => <TimelinePage />,
  operations: (id) => (id ? <OperationPage id={id} /> : <OperationsPage />),
  metrics: () => <MetricsPage />,
  warnings: () => <WarningsPage />,
  cluster: (part, name) => (part === "members" && name ? <MemberPage key={name} name={name} /> : <ClusterPage />),
  cloud: () => <CloudPage />,
  access: () => <AccessPage />,
  readers: () => <ReadersPage />,
  settings: () => <SettingsPage />,
};

const kindAt = (first: string) => childrenOf("").find((kind) => segmentOf(kind) === first);

export function pageAt(first: string, parts: string[]): VNode | undefined {
  if (Object.hasOwn(pages, first)) return pages[first]?.(parts[0], parts[1]);
  const kind = kindAt(first);
  return kind && <ResourcePage kind={kind} parts={parts} />;
}

/** The section that the navigation marks for an address. */
export function sectionOf(first: string): string {
  const kind = kindAt(first);
  return first === "create" ? "instances" : ((kind && viewOf(kind).home?.[0][0]) ?? first);
}

import type { KindField, ResourceKind } from "./types";

const text = (name: string): KindField => ({ name, type: "string" });
const config: KindField = { name: "config", type: "map" };

/** Storage pools have the standard routes of a resource kind, but the server's metadata has no row for them. */
export const poolKind: ResourceKind = {
  type: "storage_pool",
  title: "Storage pool",
  url: "/1.0/storage-pools/{name}",
  parent: "",
  in_project: false,
  renamable: false,
  administrators_only: false,
  name_field: "name",
  command: "storage",
  event: "storage-pool",
  columns: [],
  create_fields: [text("name"), text("driver"), config],
  update_fields: [text("description"), config],
  example: {},
};

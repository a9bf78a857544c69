import type { Configured } from "../api/types";
import { allProjects } from "../live/instances";
import { Notice } from "../widgets/basics";
import { scope } from "../widgets/router";
import type { Column } from "../widgets/table";

// Columns that many lists have.

export const descriptionColumn: Column<{ description: string }> = {
  title: "Description",
  value: (row) => row.description,
  minor: true,
  look: "wide",
};
export const usedColumn: Column<Configured> = {
  title: "Used by",
  value: (row) => row.used_by?.length ?? 0,
  look: "number",
};
export const projectColumn: Column<object> = {
  title: "Project",
  value: (row) => String(("project" in row && row.project) || "default"),
};

/** For lists that the server has for one project only. */
export function OneProjectNotice() {
  return scope.value === allProjects ? (
    <Notice>This page shows project default only. Choose a project to see another.</Notice>
  ) : null;
}

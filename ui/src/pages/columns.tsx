import type { Configured } from "../api/types";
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

import type { Configured } from "../api/types";
import { href } from "../widgets/router";
import type { Column } from "../widgets/table";

// Columns that many lists have.

export function nameColumn<T extends { name: string }>(page: (row: T) => string[]): Column<T> {
  return {
    title: "Name",
    value: ({ name }) => name,
    cell: (row) => (
      <a class="named" href={href(page(row))}>
        {row.name}
      </a>
    ),
  };
}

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

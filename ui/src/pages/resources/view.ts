import type { ComponentChildren, VNode } from "preact";
import type { Resource } from "../../api/types";
import type { Offered } from "../../widgets/actions";
import type { Value } from "../../widgets/fields";
import type { Tab } from "../../widgets/page";
import type { Column } from "../../widgets/table";

/** How the pages of one kind differ from the default that is derived from its metadata. */
export interface View<T = Resource> {
  /** The address and title of the page that contains the list, if the list has no page of its own. */
  home?: [string[], string];
  /** The columns after the name. */
  columns?: Column<T>[];
  /** The explanation under an empty list. */
  hint?: string;
  /** The label of a switch that also lists the resources with `managed: false`. */
  unmanaged?: string;
  /** Replaces the default input of these fields. `names` starts with those of the parents. */
  fields?: { [K in keyof T]?: (of: Value<T[K]>, whole: Partial<T>, names: string[]) => ComponentChildren };
  /** The fields that the create form has beside the name. The default is all of them. */
  createFields?: string[];
  /** Further inputs of the create form, for fields that depend on each other. */
  createInputs?: (draft: Value<Partial<T>>) => ComponentChildren;
  /** What the user must still enter before the resource can be created. */
  incomplete?: (draft: Partial<T>) => string | undefined;
  initial?: () => Partial<T>;
  /** Replaces the whole create form. */
  createForm?: () => VNode;
  /** The server lists this kind over all projects. */
  allProjects?: boolean;
  /** Replaces the tab "Configuration". `editor` edits the named fields, or all of them. `names` includes the parents. */
  tabs?: (one: T, editor: (...fields: string[]) => ComponentChildren, names: string[]) => Tab[];
  badge?: (one: T) => ComponentChildren;
  actions?: (one: T) => Offered[];
  /** Whether this parent can contain such resources. The default is that every parent can. */
  fitsInto?: (parent: Resource) => boolean;
  /** The name of the resource that cannot be renamed or deleted. */
  builtIn?: string;
  /** Prefixes of further events after which the resources are read again. */
  changes?: string[];
  /** Projects usually inherit these resources, so their events carry another project's name. */
  inherited?: boolean;
}

/** Checks a view against the type of its resources, and erases that type for the table of views. */
export const defineView = <T>(view: View<T>) => view as unknown as View;

import type { ComponentChildren } from "preact";
import type { Instance } from "../../api/types";
import type { Change } from "../../changes/change";
import { writableInstance } from "../../changes/instances";
import { instanceThing, type Named, update } from "../../changes/things";
import { useInstance } from "../../live/instances";
import { ReviewDialog } from "../../review/review";

export interface Edit extends Partial<Pick<Instance, "config" | "devices">> {
  outcome?: string;
  /** What must exist first. */
  before?: Change;
}

interface Props {
  of: Named;
  title: string;
  /** Gives the keys and devices to set, where an empty value unsets a key; or what is still missing. */
  edit: (now: Instance) => Edit | string;
  children: ComponentChildren;
}

/** A form that changes a few keys or devices of the instance as it is at that moment. */
export function EditDialog({ of, title, edit, children }: Props) {
  const query = useInstance(of.project, of.name);
  const jobs = () => {
    if (!query.data) return query.error?.message ?? "Loading";
    const wish = edit(query.data);
    if (typeof wish === "string") return wish;
    const was = writableInstance(query.data);
    const config = Object.fromEntries(
      Object.entries({ ...was.config, ...wish.config }).filter(([key]) => wish.config?.[key] !== ""),
    );
    const change = update(
      instanceThing(of),
      was,
      { ...was, config, devices: { ...was.devices, ...wish.devices } },
      query.etag,
    );
    if (!change.differences?.length) return "Nothing was changed.";
    return [
      wish.before ? [wish.before, { ...change, unplanned: wish.outcome }] : [{ ...change, outcome: wish.outcome }],
    ];
  };
  return (
    <ReviewDialog title={title} verb="Apply" jobs={jobs()}>
      {children}
    </ReviewDialog>
  );
}

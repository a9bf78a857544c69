import { useSignal } from "@preact/signals";
import type { Change } from "../../changes/change";
import { restricting } from "../../changes/server";
import { session } from "../../live/session";
import { Notice } from "../../widgets/basics";
import { CheckField, SelectField } from "../../widgets/fields";

// What the forms that give access have in common.

export function useExpiry() {
  const expiry = useSignal("1H");
  const field = (
    <SelectField
      label="The link expires in"
      of={expiry}
      options={[
        ["1H", "An hour"],
        ["1d", "A day"],
        ["7d", "A week"],
      ]}
    />
  );
  return { field, value: expiry.value };
}

const isRestricted = (name: string) =>
  /^(true|1|yes|on)$/i.test(session.value?.projects.find((one) => one.name === name)?.config.restricted ?? "");

/** Warns of projects whose users can become root on the host, and offers to restrict them. */
export function useRestriction(projects: string[]) {
  const wanted = useSignal(false);
  const open = projects.filter((name) => !isRestricted(name));
  const changes: Change[] = wanted.value ? open.map(restricting) : [];
  const fields = open.length > 0 && (
    <>
      {!wanted.value && (
        <Notice tone="busy">
          Project {open.join(", ")} is not restricted. Whoever can create instances there can create privileged ones,
          and so has root on the host.
        </Notice>
      )}
      <CheckField label="Restrict the project first" of={wanted} />
    </>
  );
  return { fields, changes };
}

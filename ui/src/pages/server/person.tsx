import { useSignal } from "@preact/signals";
import type { Group, Permission } from "../../api/types";
import { path } from "../../api/urls";
import { resourceCreation } from "../../changes/resources";
import { identityToken } from "../../changes/server";
import { locate } from "../../live/kinds";
import { useGroups } from "../../live/lists";
import { session } from "../../live/session";
import { ReviewDialog } from "../../review/review";
import { Notice } from "../../widgets/basics";
import { firstUnlessChosen, Segments, SelectField, TextField } from "../../widgets/fields";
import { project as shownProject } from "../../widgets/router";
import { useExpiry, useRestriction } from "./invitation";
import { ClientToken, tokenOf } from "./token";

const roles = {
  viewer: "Sees the project's instances, logs and events, and changes nothing.",
  operator: "Creates, changes, enters and deletes the project's instances and volumes.",
  administrator: "Can do everything in all projects, which includes root on the host.",
};
type Role = keyof typeof roles;

/** A group with exactly this permission: one that exists, or the name for a new one. */
function groupFor(permission: Permission, stem: string, groups: Group[]): { name: string; exists: boolean } {
  const fits = ({ permissions: [one, ...others] }: Group) =>
    others.length === 0 && one?.url === permission.url && one.entitlement === permission.entitlement;
  const found = groups.find((group) => group.name.startsWith(stem) && fits(group));
  let name = stem;
  for (let number = 2; groups.some((group) => group.name === name); number++) name = `${stem}-${number}`;
  return found ? { name: found.name, exists: true } : { name, exists: false };
}

export function PersonForm() {
  const [name, role, expiry, groups] = [useSignal(""), useSignal<Role>("viewer"), useExpiry(), useGroups().data];
  const projects = session.value?.projects.map((one) => one.name) ?? [];
  const project = firstUnlessChosen(useSignal(shownProject.value), projects);
  const restriction = useRestriction(role.value === "operator" ? [project.value] : []);
  const ofServer = role.value === "administrator";
  const jobs = () => {
    if (!groups || !name.value.trim()) return groups ? "Enter the name." : "Loading";
    const permission = ofServer
      ? { entity_type: "server", url: "/1.0", entitlement: "admin" }
      : { entity_type: "project", url: path`/1.0/projects/${project.value}`, entitlement: role.value };
    const group = groupFor(permission, `${ofServer ? "" : `${project.value}-`}${role.value}s`, groups);
    const creation = {
      ...resourceCreation(locate("group"), { name: group.name, permissions: [permission] }),
      outcome: roles[role.value],
    };
    return [
      [
        ...restriction.changes,
        ...(group.exists ? [] : [creation]),
        identityToken(name.value.trim(), [group.name], expiry.value),
      ],
    ];
  };
  return (
    <ReviewDialog
      title="Add a person"
      verb="Create link"
      jobs={jobs()}
      result={(answer) => <ClientToken token={tokenOf(answer as object)} />}
    >
      <TextField label="Name" of={name} />
      <Segments
        label="Role"
        of={role}
        options={[
          ["viewer", "Viewer"],
          ["operator", "Operator"],
          ["administrator", "Administrator"],
        ]}
      />
      <Notice tone={ofServer ? "busy" : "calm"}>{roles[role.value]}</Notice>
      {!ofServer && <SelectField label="In project" of={project} options={projects} />}
      {restriction.fields}
      {expiry.field}
    </ReviewDialog>
  );
}

import type { Operation, Warning } from "../api/types";
import { inProject, path } from "../api/urls";
import { cancelText } from "../text/steps";
import type { Change } from "./change";
import { busLine, line, queryLine } from "./commands";
import { changeOf, creation, memberThing, type Thing } from "./things";

// Changes of trust, warnings, operations and the cluster. The server plans few of them, so each says what it does.

export function trustToken(name: string, projects: string[], expiry?: string): Change {
  const restricted = projects.length > 0;
  const body = { name, type: "client", token: true, restricted, projects, ...(expiry && { expiry }) };
  const flags = restricted ? ["--restricted", "--projects", projects.join(",")] : [];
  return {
    title: `Invite ${name}`,
    method: "POST",
    url: "/1.0/certificates",
    body,
    unplanned: `The first client that uses the token gets full access to ${restricted ? projects.join(", ") : "this server, which includes root on the host"}.`,
    commands: [
      expiry
        ? queryLine({ method: "POST", url: "/1.0/certificates", body })
        : line(undefined, "lxc", "config", "trust", "add", "--name", name, ...flags),
    ],
    bus: line(undefined, "troupe", "bus", "call", "auth.certificates.invite", JSON.stringify(body)),
  };
}

export function certificateCreation(name: string, type: string, pem: string, projects: string[]): Change {
  const certificate = pem.replace(/-----[A-Z ]+-----|\s/g, "");
  const body = { name, type, certificate, restricted: projects.length > 0, projects };
  return {
    ...creation({ noun: "certificate", collection: "certificates", body, bus: "auth.certificates.create" }),
    unplanned: "Any client with this certificate's private key is trusted.",
  };
}

export function identityToken(name: string, groups: string[], expiry?: string): Change {
  const request = {
    method: "POST",
    url: "/1.0/auth/identities/tls",
    body: { name, groups, token: true, ...(expiry && { expiry }) },
  };
  const flags = groups.length > 0 ? ["--groups", groups.join(",")] : [];
  return {
    ...request,
    title: `Invite ${name}`,
    unplanned: `The first client that uses the token gets ${groups.length > 0 ? `the permissions of ${groups.join(", ")}` : "no permissions yet"}.`,
    commands: [
      expiry ? queryLine(request) : line(undefined, "troupe", "auth", "identity", "create", `tls/${name}`, ...flags),
    ],
    bus: expiry ? undefined : busLine(undefined, "auth.identities.invite", { name, groups }),
  };
}

function warningThing({ uuid, type }: Warning): Thing {
  return { noun: "warning", name: type, url: path`/1.0/warnings/${uuid}`, bus: `warning(${uuid})` };
}

export function acknowledging(warning: Warning): Change {
  const body = { status: "acknowledged" };
  return changeOf(warningThing(warning), {
    title: `Acknowledge: ${warning.type}`,
    method: "PUT",
    body,
    unplanned: "The warning stays in the list, and no longer counts as new.",
    words: ["lxc", "warning", "acknowledge", warning.uuid],
    call: ["update", body],
  });
}

export function warningDeletion(warning: Warning): Change {
  return changeOf(warningThing(warning), {
    title: `Delete: ${warning.type}`,
    method: "DELETE",
    unplanned: "The warning is raised again if its cause recurs.",
    words: ["lxc", "warning", "delete", warning.uuid],
    call: ["delete"],
  });
}

export function cancelling({ id, description, cancel_effect, class: kind }: Operation, project?: string): Change {
  return {
    title: `Cancel: ${description}`,
    method: "DELETE",
    url: inProject(path`/1.0/operations/${id}`, project),
    unplanned: kind === "token" ? "The token is revoked." : cancelText[cancel_effect ?? "now"],
    commands: [line(project, "lxc", "operation", "delete", id)],
    bus: line(project, "troupe", "bus", "call", `operations.get(${id}).cancel`),
  };
}

export function subscriptionDeletion(name: string): Change {
  return {
    title: `Delete subscription ${name}`,
    method: "DELETE",
    url: path`/1.0/events/subscriptions/${name}`,
    unplanned: "The server deletes the subscription's stored cursor.",
    commands: [line(undefined, "troupe", "subscription", "delete", name)],
    bus: busLine(undefined, "events.deleteDurable", { name }),
  };
}

export function joinToken(name: string): Change {
  return {
    title: `Invite member ${name}`,
    method: "POST",
    url: "/1.0/cluster/members",
    body: { server_name: name },
    unplanned: "The first server that uses the token becomes a member, with full permissions.",
    commands: [line(undefined, "lxc", "cluster", "add", name)],
    bus: line(undefined, "troupe", "bus", "call", "cluster.invite", JSON.stringify({ name })),
  };
}

export function founding(name: string): Change {
  const body = { server_name: name, enabled: true };
  return {
    title: `Create a cluster as ${name}`,
    method: "PUT",
    url: "/1.0/cluster",
    body,
    unplanned: "This server becomes the first member. Its instances keep running.",
    commands: [line(undefined, "lxc", "cluster", "enable", name)],
    bus: busLine(undefined, "cluster.enter", body),
  };
}

const memberEffects = {
  evacuate: "The member's instances are migrated or stopped according to cluster.evacuate. It gets no new instances.",
  restore: "The member's instances are moved back and started again.",
};

export function memberTurn(name: string, action: keyof typeof memberEffects): Change {
  return changeOf(memberThing(name), {
    title: `${action === "evacuate" ? "Evacuate" : "Restore"} ${name}`,
    method: "POST",
    below: "/state",
    body: { action },
    unplanned: memberEffects[action],
    words: ["lxc", "cluster", action, name, "--force"],
    call: [action],
  });
}

export function memberRemoval(name: string, force: boolean): Change {
  return changeOf(memberThing(name), {
    title: `Remove member ${name}`,
    method: "DELETE",
    below: force ? "?force=1" : "",
    unplanned: force
      ? "The member and all its instances and volumes are removed from the cluster database. The trash on its local pools is lost."
      : "The member leaves the cluster. This is refused while it has instances or volumes.",
    words: ["lxc", "cluster", "remove", name, force && "--force"],
    call: ["remove", { force }],
  });
}

export function memberGroupCreation(name: string, description: string, members: string[]): Change {
  const request = { method: "POST", url: "/1.0/cluster/groups", body: { name, description, members } };
  return {
    ...request,
    title: `Create cluster group ${name}`,
    unplanned: `New instances can be placed on its members with the target @${name}.`,
    commands: [queryLine(request)],
    bus: busLine(undefined, "cluster.createGroup", request.body),
  };
}

export function restricting(project: string): Change {
  return {
    title: `Restrict project ${project}`,
    method: "PATCH",
    url: path`/1.0/projects/${project}`,
    body: { config: { restricted: "true" } },
    outcome: "Its users can no longer create privileged instances, or mount the host's files and devices.",
    commands: [line(undefined, "lxc", "project", "set", project, "restricted=true")],
  };
}

export function reverting(event: number, title: string, project: string | undefined, force: boolean): Change {
  return {
    title: `Revert: ${title}`,
    method: "POST",
    url: inProject(`/1.0/events/history/${event}/revert`, project),
    body: { force },
    project,
    commands: [line(project, "troupe", "revert", String(event), force && "--force")],
  };
}

import { useSignal } from "@preact/signals";
import { Pencil, Plus, Ticket } from "lucide-preact";
import type { Certificate, Operation } from "../../api/types";
import { cancelling, certificateCreation, trustToken } from "../../changes/server";
import { certificateThing, deletion, update } from "../../changes/things";
import { about, useLive } from "../../live/query";
import { running } from "../../live/running";
import { may, session, withRights } from "../../live/session";
import { ReviewDialog } from "../../review/review";
import { removal } from "../../review/usual_actions";
import { Actions } from "../../widgets/actions";
import { Empty, Loaded, When } from "../../widgets/basics";
import { openDialog } from "../../widgets/dialog";
import { CheckField, ManyField, SelectField, TextField, type Value } from "../../widgets/fields";
import { Table } from "../../widgets/table";
import { useExpiry, useRestriction } from "./invitation";
import { ClientToken, type Issued, issuedToken } from "./token";

function Projects({ of }: { of: Value<string[]> }) {
  const names = session.value?.projects.map(({ name }) => name) ?? [];
  return (
    <ManyField
      label="Restrict to projects"
      of={of}
      options={names}
      help="If no project is selected, the client has full access, which includes root on the host."
    />
  );
}

function InviteForm() {
  const [name, projects] = [useSignal(""), useSignal<string[]>([])];
  const [typed, administrator, expiry] = [name.value.trim(), useSignal(false), useExpiry()];
  const chosen = administrator.value ? [] : projects.value;
  const restriction = useRestriction(chosen);
  const missing = !typed ? "Enter the name." : !administrator.value && chosen.length === 0 && "Choose the projects.";
  const result = (answer: unknown) => <ClientToken token={issuedToken({ client_name: typed }, answer as Issued)} />;
  return (
    <ReviewDialog
      title="Invite a client"
      verb="Create token"
      jobs={missing || [[...restriction.changes, trustToken(typed, chosen, expiry.value)]]}
      result={result}
    >
      <TextField label="Name" of={name} placeholder="laptop" />
      {!administrator.value && (
        <ManyField label="Projects" of={projects} options={session.value?.projects.map(({ name }) => name) ?? []} />
      )}
      {restriction.fields}
      <CheckField
        label="Administrator"
        of={administrator}
        help="Full access to everything, which includes root on the host."
      />
      {expiry.field}
    </ReviewDialog>
  );
}

function AddForm() {
  const [name, type, pem, projects] = [useSignal(""), useSignal("client"), useSignal(""), useSignal<string[]>([])];
  const missing = !name.value.trim()
    ? "Enter the name."
    : pem.value.includes("PRIVATE KEY")
      ? "Remove the private key from the text."
      : !pem.value.trim() && "Paste the certificate.";
  return (
    <ReviewDialog
      title="Trust a certificate"
      verb="Trust"
      jobs={missing || [[certificateCreation(name.value.trim(), type.value, pem.value, projects.value)]]}
    >
      <TextField label="Name" of={name} />
      <TextField label="Certificate" of={pem} rows={6} placeholder="-----BEGIN CERTIFICATE-----" />
      <SelectField
        label="Purpose"
        of={type}
        options={[
          ["client", "A client"],
          ["metrics", "Metrics only"],
        ]}
      />
      <Projects of={projects} />
    </ReviewDialog>
  );
}

function EditForm({ certificate }: { certificate: Certificate }) {
  const thing = certificateThing(certificate.fingerprint, certificate.name);
  const query = useLive<Certificate>(thing.url, about("certificate"));
  const [name, projects] = [useSignal(certificate.name), useSignal(certificate.projects)];
  const { type, restricted, projects: had, name: was } = query.data ?? certificate;
  // One that is restricted to no project stays so until projects are chosen.
  const after = {
    type,
    name: name.value.trim(),
    projects: projects.value,
    restricted: projects.value.length > 0 || (restricted && had.length === 0),
  };
  const change = update(thing, { type, name: was, projects: had, restricted }, after, query.etag);
  return (
    <ReviewDialog
      title={change.title}
      verb="Apply"
      jobs={change.differences?.length ? [[change]] : "Nothing was changed."}
    >
      <TextField label="Name" of={name} />
      <Projects of={projects} />
    </ReviewDialog>
  );
}

function reach({ type, restricted, projects }: Certificate): string {
  const what = type === "metrics" ? "Metrics" : "Everything";
  return restricted ? `${what} in ${projects.join(", ") || "no project"}` : what;
}

function actionsFor(one: Certificate) {
  return [
    may("can_edit", "certificate", one) && {
      label: "Edit",
      icon: Pencil,
      run: () => openDialog(<EditForm certificate={one} />),
    },
    may("can_delete", "certificate", one) &&
      removal([deletion(certificateThing(one.fingerprint, one.name))], undefined, "Remove"),
  ];
}

/** The tokens that nobody has used yet. `nameOf` gives nothing for those of another kind. */
export function OpenTokens({ nameOf }: { nameOf: (metadata: Record<string, unknown>) => unknown }) {
  const name = (one: Operation) => String(nameOf(one.metadata ?? {}) ?? "");
  return (
    <Table<Operation>
      label="Pending tokens"
      rows={[...running.value.values()].filter((one) => one.class === "token" && name(one))}
      keyOf={({ id }) => id}
      nameOf={(one) => `the token of ${name(one)}`}
      columns={[
        { title: "Pending token for", value: name },
        { title: "Created", cell: (one) => <When time={one.created_at} /> },
      ]}
      actions={(one) => [removal([cancelling(one)], undefined, "Revoke")]}
      empty={null}
    />
  );
}

export function Certificates() {
  const list = useLive<Certificate[]>(withRights("/1.0/certificates?recursion=1", "certificate"), about("certificate"));
  const me = session.value?.server.auth_user_name;
  const adding = [
    { label: "Invite a client", icon: Ticket, run: () => openDialog(<InviteForm />) },
    { label: "Trust a certificate", icon: Plus, run: () => openDialog(<AddForm />) },
  ];
  return (
    <>
      {session.value?.rights === "all" && <Actions of={adding} />}
      <Loaded from={list}>
        {(rows) => (
          <Table<Certificate>
            label="Certificates"
            rows={rows}
            keyOf={({ fingerprint }) => fingerprint}
            nameOf={({ name }) => name}
            columns={[
              { title: "Name", value: (one) => (one.fingerprint === me ? `${one.name} (you)` : one.name) },
              { title: "Access", value: reach },
              { title: "Fingerprint", value: ({ fingerprint }) => fingerprint.slice(0, 12), look: "code", minor: true },
            ]}
            actions={actionsFor}
            empty={<Empty title="No trusted certificates" />}
          />
        )}
      </Loaded>
      <OpenTokens nameOf={({ request }) => (request as { name?: string } | undefined)?.name} />
    </>
  );
}

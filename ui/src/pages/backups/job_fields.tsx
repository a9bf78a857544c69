import { useSignal } from "@preact/signals";
import type { Config } from "../../api/types";
import { withoutEmpty } from "../../changes/differences";
import { ConfigEditor } from "../../editors/config";
import { keysFor } from "../../editors/keys";
import { locate } from "../../live/kinds";
import { bound, CheckField, Field, SelectField, TextField, typing, type Value } from "../../widgets/fields";
import { ScheduleField } from "./schedule";

/** Binds fields to keys. `others`, called last, edits the keys that have no field. */
function keysOf(type: string, of: Value<Config>) {
  const shown = new Set<string>();
  const part = (isShown: boolean) =>
    Object.fromEntries(Object.entries(of.value).filter(([name]) => shown.has(name) === isShown));
  const write = (config: Config) => {
    of.value = withoutEmpty(config);
  };
  return {
    key(name: string): Value<string> {
      shown.add(name);
      return bound(of.value[name] ?? "", (value) => write({ ...of.value, [name]: value }));
    },
    others: () => (
      <details>
        <summary>More settings</summary>
        <ConfigEditor
          of={bound(part(false), (config) => write({ ...part(true), ...config }))}
          keys={keysFor(locate(type).kind, "").filter(({ name }) => !shown.has(name))}
        />
      </details>
    ),
  };
}

function SecretField({ label, help, of }: { label: string; help?: string; of: Value<string> }) {
  return (
    <Field label={label} help={help}>
      {(wired) => <input {...wired} {...typing(of)} type="password" autocomplete="new-password" />}
    </Field>
  );
}

/** The value is empty until both inputs agree. */
function NewPassword({ of }: { of: Value<string> }) {
  const [first, second] = [useSignal(of.value), useSignal(of.value)];
  const input = (typed: Value<string>) =>
    bound(typed.value, (value) => {
      typed.value = value;
      of.value = first.value === second.value ? value : "";
    });
  return (
    <>
      <SecretField
        label="Password"
        of={input(first)}
        help="Keep it somewhere else too. Nothing can be restored without it."
      />
      <SecretField label="Repeat the password" of={input(second)} />
    </>
  );
}

const destinations: [prefix: string, label: string, example: string][] = [
  ["", "A directory of the server", "/mnt/backups/troupe"],
  ["sftp:", "An SFTP server", "backup@vault:/srv/troupe"],
  ["s3:", "An S3 bucket", "https://s3.example.com/troupe"],
  ["rest:", "A restic REST server", "https://vault.example.com/troupe"],
];
const prefixPattern = /^(sftp:|s3:|rest:)?/;

function Destination({ of }: { of: Value<string> }) {
  const [prefix, location] = [prefixPattern.exec(of.value)?.[0] ?? "", of.value.replace(prefixPattern, "")];
  const write = (kind: string, typed: string) => {
    of.value = typed.replace(prefixPattern, (pasted) => pasted || kind);
  };
  return (
    <>
      <SelectField
        label="Store in"
        of={bound(prefix, (kind) => write(kind, location))}
        options={destinations.map(([kind, label]) => [kind, label])}
      />
      <TextField
        label="Location"
        of={bound(location, (typed) => write(prefix, typed))}
        placeholder={destinations.find(([kind]) => kind === prefix)?.[2]}
      />
    </>
  );
}

const selectionHelp = "Names or patterns, such as web-*, db. Their volumes are included.";

export function BackupJobFields({ of, isNew }: { of: Value<Config>; isNew: boolean }) {
  const { key, others } = keysOf("backup_job", of);
  const [isS3, boots] = [of.value.repository?.startsWith("s3:"), key("verify.boot")];
  const setBoots = (yes: boolean) => {
    boots.value = yes ? "true" : "";
  };
  return (
    <>
      <Destination of={key("repository")} />
      {isS3 && <TextField label="Access key" of={key("s3.access_key")} />}
      {isS3 && <SecretField label="Secret key" of={key("s3.secret_key")} />}
      {isNew ? (
        <NewPassword of={key("password")} />
      ) : (
        <SecretField
          label="Password"
          of={key("password")}
          help="To give the repository another one, run troupe backup-job change-password."
        />
      )}
      <TextField label="Instances" of={key("instances")} placeholder="Everything" help={selectionHelp} />
      <ScheduleField label="Run" of={key("schedule")} />
      <TextField label="Daily backups to keep" of={key("keep.daily")} />
      <TextField label="Weekly backups to keep" of={key("keep.weekly")} />
      <TextField label="Monthly backups to keep" of={key("keep.monthly")} help="Without any limit, all are kept." />
      <ScheduleField label="Check the repository" of={key("verify.schedule")} />
      <CheckField
        label="A check also boots a copy of each instance"
        of={bound(/^(true|yes|on|1)$/i.test(boots.value), setBoots)}
      />
      {others()}
    </>
  );
}

export function ReplicationJobFields({ of }: { of: Value<Config> }) {
  const { key, others } = keysOf("replication_job", of);
  return (
    <>
      <SecretField
        label="Token of the source"
        of={key("source.token")}
        help="From troupe config trust add on that server. Without one, the other cluster members are the source."
      />
      <TextField label="Instances" of={key("instances")} placeholder="Everything" help={selectionHelp} />
      <ScheduleField label="Run" of={key("schedule")} />
      {others()}
    </>
  );
}

import { useSignal } from "@preact/signals";
import type { CatalogEntry } from "../../api/types";
import { withQuery } from "../../api/urls";
import { imageServers } from "../../changes/instances";
import { useLive } from "../../live/query";
import { byText, size } from "../../text/units";
import { Loaded } from "../../widgets/basics";
import { SelectField, TextField } from "../../widgets/fields";
import { Picker } from "../../widgets/picker";
import { saved } from "../../widgets/saved";
import { typeText } from "../instances/facts";

const lastServer = saved<string>("image-server", imageServers[0]?.url ?? "");
const another = "another";
const registry = "registry";

/** A reference as Docker reads it. A registry has no list of its images. */
function registryImage(reference: string) {
  const [, host = "docker.io", name] = /^(?:([^/]*[.:][^/]*|localhost)\/)?(.+)$/.exec(reference.trim()) ?? [];
  if (!name) return undefined;
  const os = name.replace(/^.*\/|[:@].*$/g, ""); // suggests the instance's name
  const entry: CatalogEntry = { aliases: [name], fingerprint: "", type: "container", size: 0, properties: { os } };
  return { server: `https://${host}`, protocol: "oci", entry };
}

const pickable = (entry: CatalogEntry) => ({
  key: entry.fingerprint,
  title: entry.aliases[0] ?? entry.fingerprint.slice(0, 12),
  details: [typeText(entry), size(entry.size), entry.properties.description].filter(Boolean).join(" · "),
});

/** An image of another server, which the daemon asks for its list while `wanted`: the fields, and what they come to. */
export function useCatalog(project: string, wanted: boolean) {
  const isKnown = imageServers.some(({ url }) => url === lastServer.peek());
  const [known, typed] = [
    useSignal(isKnown ? lastServer.peek() : another),
    useSignal(isKnown ? "" : lastServer.peek()),
  ];
  const [asked, kind, fingerprint] = [useSignal(typed.value), useSignal("simplestreams"), useSignal("")];
  const [reference, isRegistry] = [useSignal(""), known.value === registry];
  const [server, protocol] =
    known.value === another ? [asked.value, kind.value] : [isRegistry ? "" : known.value, "simplestreams"];
  const catalog = useLive<CatalogEntry[]>(
    wanted && server ? withQuery("/1.0/image-catalog", { server, protocol, project }) : undefined,
    () => false,
  );
  if (catalog.data && server) lastServer.value = server;
  const entry = catalog.data?.find((one) => one.fingerprint === fingerprint.value);
  const ask = () => {
    asked.value = typed.value
      .trim()
      .replace(/^(?!https?:\/\/)(?=.)/i, "https://")
      .replace(/\/+$/, "");
    catalog.renew();
  };
  const fields = (
    <>
      <SelectField
        label="Server"
        of={known}
        options={[
          ...imageServers.map(({ url, remote, title }): [string, string] => [url, `${title} (${remote}:)`]),
          [registry, "OCI registry (docker:)"],
          [another, "Another server"],
        ]}
      />
      {known.value === another && (
        <div class="adder">
          <TextField label="Server URL" of={typed} onEnter={ask} placeholder="https://images.example.org" />
          <SelectField label="Protocol" of={kind} options={["simplestreams", "lxd"]} />
          <button type="button" onClick={ask}>
            List images
          </button>
        </div>
      )}
      {isRegistry && <TextField label="Image reference" of={reference} placeholder="nginx:latest" />}
      {server && (
        <Loaded from={catalog}>
          {(all) => (
            <Picker label="Image" of={fingerprint} among={all.map(pickable).sort((a, b) => byText(a.title, b.title))} />
          )}
        </Loaded>
      )}
    </>
  );
  return { fields, chosen: isRegistry ? registryImage(reference.value) : entry && { server, protocol, entry } };
}

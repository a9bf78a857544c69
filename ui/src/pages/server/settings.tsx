import type { Resources, Server } from "../../api/types";
import { serverThing } from "../../changes/things";
import { ConfigEditor } from "../../editors/config";
import { Editor, part } from "../../editors/editor";
import { keysOf } from "../../editors/keys";
import { about, useLive } from "../../live/query";
import { mayOnServer } from "../../live/session";
import { count, size } from "../../text/units";
import { Card, Facts, Loaded } from "../../widgets/basics";
import { Page, Tabs } from "../../widgets/page";

function About({ environment: facts }: Server) {
  const resources = useLive<Resources>(
    mayOnServer("can_view_resources") ? "/1.0/resources" : undefined,
    () => false,
  ).data;
  const versions = facts.driver_version.split(" | ");
  return (
    <div class="tiles">
      <Card title="Server">
        <Facts
          of={{
            Name: facts.server_name,
            Troupe: facts.troupe_version,
            Drivers: facts.driver
              .split(" | ")
              .map((name, at) => `${name} ${versions[at] ?? ""}`)
              .join(", "),
            Addresses: facts.addresses.join(", ") || "No HTTPS listener",
            Certificate: facts.certificate_fingerprint && <code>{facts.certificate_fingerprint}</code>,
          }}
        />
      </Card>
      <Card title="Host">
        <Facts
          of={{
            System: `${facts.os_name} ${facts.os_version}`,
            Kernel: facts.kernel_version,
            CPU: resources && `${count(resources.cpu.total, "thread")}, ${resources.cpu.architecture}`,
            Memory: resources && size(resources.memory.total),
          }}
        />
      </Card>
    </div>
  );
}

export function SettingsPage() {
  const query = useLive<Server>("/1.0", about("config", "cluster"));
  const keys = () => (
    <Editor thing={serverThing} query={query} writable={({ config }) => ({ config })} mayEdit>
      {(draft) => (
        <ConfigEditor
          of={part(draft, "config")}
          keys={keysOf("server")}
          usual={[
            "core.https_address",
            "core.metrics_address",
            "images.auto_update_interval",
            "oidc.issuer",
            "oidc.client.id",
          ]}
        />
      )}
    </Editor>
  );
  return (
    <Page title="Settings">
      <Loaded from={query}>
        {(server) => (
          <Tabs
            at={["settings"]}
            of={[mayOnServer("can_edit") && ["Configuration", keys], ["About", () => <About {...server} />]]}
          />
        )}
      </Loaded>
    </Page>
  );
}

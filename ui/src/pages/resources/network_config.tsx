import { useContext } from "preact/hooks";
import type { Config, Network } from "../../api/types";
import { withoutEmpty } from "../../changes/differences";
import { ConfigEditor } from "../../editors/config";
import { keysOf } from "../../editors/keys";
import { locate, useResource } from "../../live/kinds";
import { useNetworks } from "../../live/lists";
import { canBeUplink, useUplinks } from "../../live/networks";
import { networkHome, session } from "../../live/session";
import { PlannedConfig } from "../../review/planned_config";
import { bound, ManyField, SelectField, type Value } from "../../widgets/fields";
import { project } from "../../widgets/router";
import { aclsKey, aclsOf, defaultActionKey } from "./acl_defaults";

const usual = ["ipv4.address", "ipv4.nat", "ipv6.address", "ipv6.nat", "network", "parent", "vlan"];

/** The uplinks that a restricted project names, or else those that the user can see. */
function useUplinkNames(networks: Network[]): string[] {
  const visible = [...useUplinks(project.value), ...networks.filter(canBeUplink)].map(({ name }) => name);
  const home = session.value?.projects.find(({ name }) => name === networkHome(project.value));
  return home?.config["restricted.networks.uplinks"]?.split(",").map((name) => name.trim()) ?? visible;
}

/** The server's rule for a new network. It stands in for the plan before the name is entered, and in a cluster. */
function expectedConfig(config: Config): Config {
  if (config["bridge.mode"] === "fan") return { "ipv4.nat": "true" };
  const ofFamily = (family: string) => ({
    [`${family}.address`]: "auto",
    [`${family}.nat`]: String((config[`${family}.address`] ?? "auto") === "auto"),
  });
  return { ...ofFamily("ipv4"), ...ofFamily("ipv6") };
}

/** The server picks free subnets at random, so the network will not get those of the plan. */
function withAutoSubnets(planned: Config): Config {
  const picked = ["ipv4.address", "ipv6.address"].filter((key) => planned[key]?.includes("/"));
  return { ...planned, ...Object.fromEntries(picked.map((key) => [key, "auto"])) };
}

const directions = ["ingress", "egress"] as const;
const aclKeys = [aclsKey, ...directions.map(defaultActionKey)];

function AclFields({ of }: { of: Value<Config> }) {
  const acls = useResource<{ name: string }[]>(locate("network_acl", project.value)).data ?? [];
  const set = (key: string, to: string) => {
    of.value = withoutEmpty({ ...of.value, [key]: to });
  };
  const chosen = bound(aclsOf(of.value), (names) => set(aclsKey, names.join(",")));
  const input = (key: string) => bound(of.value[key] ?? "", (to) => set(key, to));
  const unset = `not set (${chosen.value.length > 0 ? "reject" : "allow"})`;
  return (
    <div class="row">
      <ManyField label="ACLs" of={chosen} options={acls.map(({ name }) => name)} />
      {directions.map((direction) => (
        <SelectField
          key={direction}
          label={`Default ${direction} action`}
          of={input(defaultActionKey(direction))}
          options={[["", unset], "allow", "reject", "drop"]}
        />
      ))}
    </div>
  );
}

export function NetworkConfig({ of, type, isNew }: { of: Value<Config>; type?: string; isNew: boolean }) {
  const networks = useNetworks(project.value).data ?? [];
  const parent = networks.filter((one) => one.type !== "ovn").map(({ name }) => name);
  const network = [...useUplinkNames(networks), "none"];
  const planned = useContext(PlannedConfig);
  const filled = isNew ? withAutoSubnets(planned ?? expectedConfig(of.value)) : undefined;
  const keys = keysOf(`network-${type}`);
  const hasAcls = keys.some(({ name }) => name === aclsKey);
  return (
    <>
      {hasAcls && <AclFields of={of} />}
      <ConfigEditor
        of={of}
        keys={keys}
        filled={filled}
        usual={usual}
        elsewhere={hasAcls ? aclKeys : []}
        suggestions={{ parent, network }}
      />
    </>
  );
}

import type { Config, Instance, Network } from "../../api/types";

export type Direction = "ingress" | "egress";

export const aclsKey = "security.acls";
export const defaultActionKey = (direction: Direction) => `${aclsKey}.default.${direction}.action`;

/** The ACLs that a network or a NIC names. */
export const aclsOf = (config: Config) => (config[aclsKey] ?? "").split(",").flatMap((name) => name.trim() || []);

/** The default actions where an ACL is attached. A NIC is listed if it names the ACL or has its own action. */
export function defaultActions(acl: string, direction: Direction, networks: Network[], instances: Instance[]) {
  const key = defaultActionKey(direction);
  const places = new Map<string, string[]>();
  const add = (place: string, action = "reject") => places.set(action, [...(places.get(action) ?? []), place]);
  const hasAcl = (config: Config) => aclsOf(config).includes(acl);
  for (const { name, config } of networks) if (hasAcl(config)) add(`network ${name}`, config[key]);
  for (const { name, expanded_devices } of instances)
    for (const [device, nic] of Object.entries(expanded_devices)) {
      const network = networks.find((one) => one.name === (nic.network ?? nic.parent))?.config ?? {};
      if (hasAcl(nic) || (hasAcl(network) && nic[key])) add(`${device} of ${name}`, nic[key] ?? network[key]);
    }
  return [...places];
}

import type { Network, Peer } from "../api/types";

/** The name of an OVN network's uplink in project default, if it has one. */
export const uplinkOf = ({ type, config }: Network) =>
  type === "ovn" && config.network && config.network !== "none" ? config.network : undefined;

/** The addresses that an OVN network's router has on the uplink. */
export const routerAddresses = ({ config }: Network) =>
  ["ipv4", "ipv6"].flatMap((family) => config[`volatile.network.${family}.address`] || []);

/** `chassis` is undefined if OVN has not answered, and empty if no chassis is active. */
export const chassisText = (chassis: string | undefined) => (chassis === undefined ? "unknown" : chassis || "none");

export const isEstablished = ({ status }: Peer) => status === "Created";

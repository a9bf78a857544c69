// Requests and locators for the scenes with OVN networks.
import { api, get } from "./stage.mjs";

/** Creates resources in one project, as the administrator. */
export function inProject(project) {
  const url = (path) => `/1.0/${path}${path.includes("?") ? "&" : "?"}project=${project}`;
  const post = (path, body) => api("POST", url(path), body);
  return {
    url,
    post,
    get: (path) => get(url(path)),
    network: (name, subnet, config = {}) =>
      post("networks", {
        name,
        type: "ovn",
        config: { "ipv4.address": subnet, "ipv4.nat": "true", "ipv6.address": "none", ...config },
      }),
    peer: (network, name, target_network, target_project = project) =>
      post(`networks/${network}/peers`, { name, target_project, target_network }),
    instance: (name, network, { start = false, devices = {} } = {}) =>
      post("instances", {
        name,
        start,
        source: start ? { type: "image", alias: "busybox" } : { type: "none" },
        devices: { eth0: { type: "nic", name: "eth0", network }, ...devices },
      }),
  };
}

/** The node of the diagram with this title, and with the text if one is given. */
export const node = (page, title, hasText) =>
  page.locator(".topology .node", { has: page.getByText(title, { exact: true }), hasText });

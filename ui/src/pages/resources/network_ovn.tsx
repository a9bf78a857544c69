import type { Network, Peer } from "../../api/types";
import { useChassis } from "../../live/networks";
import { networkHome } from "../../live/session";
import { chassisText, isEstablished, routerAddresses, uplinkOf } from "../../text/ovn";
import { Badge, Card, Facts, Notice } from "../../widgets/basics";
import { TextField } from "../../widgets/fields";
import { href, project } from "../../widgets/router";
import { descriptionColumn } from "../columns";
import { defineView } from "./view";

// The parts of the network pages that only OVN networks have.

export function OvnRouter({ network }: { network: Network }) {
  const chassis = useChassis(project.value, [network]).data;
  const uplink = uplinkOf(network);
  return (
    <Card title="Router" tools={<a href={href(["topology"])}>Show the topology</a>}>
      <Facts
        of={{
          Uplink: uplink ?? "none",
          "Uplink address": routerAddresses(network).join(", "),
          "Gateway chassis": uplink && (chassis ? chassisText(chassis.get(network.name)) : "…"),
          IPv4: network.config["ipv4.address"],
          IPv6: network.config["ipv6.address"],
        }}
      />
    </Card>
  );
}

function PeerTarget({ peer, network }: { peer: Peer; network: string | undefined }) {
  return (
    <>
      {!isEstablished(peer) && (
        <Notice tone="busy">
          The peering starts when the target network has a peer for network {network} of project{" "}
          {networkHome(project.value)}.
        </Notice>
      )}
      <Card title="Target">
        <Facts of={{ Project: peer.target_project, Network: peer.target_network }} />
      </Card>
    </>
  );
}

export const peerView = defineView<Peer>({
  hint: "A peer routes traffic directly to another OVN network. Both networks need a peer that names the other.",
  columns: [
    { title: "Target", value: (one) => `${one.target_project}/${one.target_network}` },
    { title: "Status", value: ({ status }) => status, cell: ({ status }) => <Badge text={status} /> },
    descriptionColumn,
  ],
  fields: {
    target_project: (of) => <TextField label="Target project" of={of} placeholder={networkHome(project.value)} />,
  },
  incomplete: ({ target_network }) => (target_network ? undefined : "Enter the target network."),
  tabs: (peer, editor, [network]) => [
    [
      "Configuration",
      () => (
        <>
          <PeerTarget peer={peer} network={network} />
          {editor()}
        </>
      ),
    ],
  ],
  badge: ({ status }) => <Badge text={status} />,
  fitsInto: ({ type }) => type === "ovn",
  inherited: true,
});

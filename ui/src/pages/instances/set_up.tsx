import { useSignal } from "@preact/signals";
import type { Profile } from "../../api/types";
import { resourceCreation, resourceThing } from "../../changes/resources";
import { update } from "../../changes/things";
import { locate } from "../../live/kinds";
import { useNetworks, usePools } from "../../live/lists";
import { about, useLive } from "../../live/query";
import { clustered, session } from "../../live/session";
import { ReviewDialog } from "../../review/review";
import { ActionButton } from "../../widgets/actions";
import { Notice } from "../../widgets/basics";
import { openDialog } from "../../widgets/dialog";
import { TextField } from "../../widgets/fields";
import { defaultPool, missingInput, PoolFields, poolOutcome } from "../resources/pool_form";

function SetUpForm() {
  const pool = useSignal(defaultPool());
  const bridge = useSignal("troupebr0");
  const networks = useNetworks("default").data;
  const profile = useLive<Profile>("/1.0/profiles/default", about("profile"));
  const jobs = () => {
    if (!profile.data || !networks) return "Loading";
    const { description, config, devices } = profile.data;
    const network = bridge.value.trim();
    const isThere = networks.some(({ name, managed }) => managed && name === network);
    const added = {
      root: { type: "disk", path: "/", pool: "default" },
      ...(network && { eth0: { type: "nic", name: "eth0", network } }),
    };
    const filled = update(
      resourceThing(locate("profile", "default", "default")),
      { description, config, devices },
      { description, config, devices: { ...added, ...devices } },
      profile.etag,
    );
    return [
      [
        {
          ...resourceCreation(locate("storage_pool"), { name: "default", ...pool.value }),
          outcome: poolOutcome(pool.value),
        },
        ...(network && !isThere
          ? [resourceCreation(locate("network", "default"), { name: network, type: "bridge" })]
          : []),
        { ...filled, title: "Set up the default profile", unplanned: "New instances get these devices." },
      ],
    ];
  };
  return (
    <ReviewDialog title="Set up this server" verb="Set up" jobs={missingInput(pool.value) ?? jobs()}>
      <PoolFields label="Storage" of={pool} />
      <TextField
        label="Bridge"
        of={bridge}
        help="A private network with DHCP, DNS and NAT. Leave it empty for no bridge."
      />
    </ReviewDialog>
  );
}

/** For a server on which `troupe init` has not run. */
export function SetUpNotice() {
  const pools = usePools("default").data;
  if (pools?.length !== 0 || session.value?.rights !== "all" || clustered.value) return null;
  return (
    <Notice tone="busy">
      <p>This server has no storage pool yet. Instances need one.</p>
      <ActionButton action={{ label: "Set up storage and network", run: () => openDialog(<SetUpForm />) }} />
    </Notice>
  );
}

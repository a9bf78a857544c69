import type { CloudRequest } from "../api/cloud";
import type { Change } from "./change";
import { busLine, queryLine } from "./commands";

export function cloudChange(title: string, body: CloudRequest): Change {
  const request = { method: "POST", url: "/1.0/cloud", body };
  return {
    ...request,
    title,
    plannedAt: "/1.0/cloud/plan",
    commands: [queryLine(request)],
    bus: busLine(undefined, "cloud.change", body),
  };
}

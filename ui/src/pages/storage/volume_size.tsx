import type { Pool } from "../../api/types";
import { usePools } from "../../live/lists";
import type { Value } from "../../widgets/fields";
import { project } from "../../widgets/router";
import { SizeField } from "../../widgets/size_field";

function defaultSize(pool: Pool | undefined, content: string): string {
  const size = pool?.config["volume.size"];
  if (content === "block") return size ?? "10GiB";
  return size && pool.driver === "dir" ? `${size} if the pool has quotas` : (size ?? "no limit");
}

/** The size of a new volume. While it is empty, it shows the size that the volume gets in this pool. */
export function VolumeSizeField({ of, pool, content }: { of: Value<string>; pool: string; content: string }) {
  const found = usePools(project.value).data?.find(({ name }) => name === pool);
  return <SizeField label="Size" of={of} placeholder={defaultSize(found, content)} />;
}

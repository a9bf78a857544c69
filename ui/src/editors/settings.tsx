import type { Config } from "../api/types";
import type { Thing } from "../changes/things";
import type { Query } from "../live/query";
import { TextField } from "../widgets/fields";
import { ConfigEditor } from "./config";
import { Editor, part } from "./editor";
import type { Key } from "./keys";

interface Props<T> {
  thing: Thing;
  query: Query<T>;
  keys: Key[];
  usual?: string[];
  mayEdit: boolean;
}

/** For pools and volumes, which have only a description and keys. */
export function Settings<T extends { description: string; config: Config }>({ keys, usual, ...props }: Props<T>) {
  return (
    <Editor {...props} writable={({ description, config }) => ({ description, config })}>
      {(draft) => (
        <>
          <TextField label="Description" of={part(draft, "description")} />
          <ConfigEditor of={part(draft, "config")} keys={keys} usual={usual} />
        </>
      )}
    </Editor>
  );
}

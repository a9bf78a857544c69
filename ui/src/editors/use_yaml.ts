import { signal } from "@preact/signals";
import { useEffect } from "preact/hooks";
import { persistently } from "../api/http";

const loaded = signal<typeof import("./yaml") | undefined>(undefined);

/** The YAML library is large, and is loaded when it is first needed. */
export function useYaml() {
  useEffect(() => {
    void persistently(() => import("./yaml")).then((yaml) => {
      loaded.value = yaml;
    });
  }, []);
  return loaded.value;
}

import { useSignal } from "@preact/signals";
import { Download } from "lucide-preact";
import { request } from "../../api/http";
import type { Instance } from "../../api/types";
import { partsOf, path } from "../../api/urls";
import { instanceThing, urlOf } from "../../changes/things";
import { touches } from "../../live/instances";
import { Query, useLive, useQuery } from "../../live/query";
import { Actions } from "../../widgets/actions";
import { Empty, Loaded } from "../../widgets/basics";
import { download } from "../../widgets/download";
import { firstUnlessChosen, Segments } from "../../widgets/fields";

const shownMax = 200_000; // characters, of its end
// biome-ignore lint/suspicious/noControlCharactersInRegex: they are what is taken out
const terminalCodes = /\x1b(\[[0-?]*[ -/]*[@-~]|\][^\x07\x1b]*(\x07|\x1b\\)|.)|[\0-\x08\x0b-\x1f]/g;

async function readLog(url: string) {
  const text = await (await request({ method: "GET", url })).text();
  return { metadata: text.slice(-shownMax).replace(terminalCodes, "") };
}

const toEnd = (element: HTMLElement | null) => element?.scrollTo(0, element.scrollHeight);

export function LogsTab({ instance }: { instance: Instance }) {
  const [thing, changed] = [instanceThing(instance), touches(instance.project, instance.name)];
  const list = useLive<string[]>(urlOf(thing, "/logs"), changed);
  const names = (list.data ?? []).map((url) => partsOf(url).parts.at(-1) ?? "");
  const name = firstUnlessChosen(useSignal(""), names);
  const url = name.value ? urlOf(thing, path`/logs/${name.value}`) : undefined;
  const log = useQuery(url, (key) => new Query(() => readLog(key), changed));
  if (!url) return <Loaded from={list}>{() => <Empty title="No logs yet" />}</Loaded>;
  return (
    <>
      <div class="toolbar">
        <Segments label="Log" of={name} options={names.map((each) => [each, each])} />
        <Actions
          of={[{ label: "Download", icon: Download, run: () => download(url, `${instance.name}-${name.value}`) }]}
        />
      </div>
      <Loaded from={log}>
        {(text) => (
          // biome-ignore lint/a11y/noNoninteractiveTabindex: what scrolls must be reached by keyboard
          <pre class="log" tabIndex={0} ref={toEnd}>
            {text || "The log is empty."}
          </pre>
        )}
      </Loaded>
    </>
  );
}

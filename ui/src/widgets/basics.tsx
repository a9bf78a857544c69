import { useSignal } from "@preact/signals";
import { Check, CircleAlert, Copy, Info, LoaderCircle } from "lucide-preact";
import type { ComponentChildren } from "preact";
import type { ApiError } from "../api/http";
import { now } from "../live/clock";
import { statusWord } from "../text/filter";
import { ago, moment, percent } from "../text/units";

const tones: Record<string, string[]> = {
  good: [
    "Running",
    "Ready",
    "Online",
    "Created",
    "Success",
    "done",
    "resolved",
    "connected",
    "delivering",
    "online",
    "allow",
    "ready",
    "HEALTH_OK",
    "protected",
    "passed",
  ],
  busy: [
    "Starting",
    "Stopping",
    "Freezing",
    "Frozen",
    "Thawed",
    "Needs restart",
    "Pending",
    "Cancelling",
    "Evacuated",
    "moderate",
    "new",
    "warning",
    "overdue",
    "Degraded",
    "Maintenance",
    "HEALTH_WARN",
  ],
  bad: [
    "Start failed",
    "Crashed",
    "Restarting",
    "Unhealthy",
    "Error",
    "Errored",
    "Failure",
    "Offline",
    "Unavailable",
    "Blocked",
    "failed",
    "left",
    "high",
    "failing",
    "offline",
    "error",
    "reject",
    "drop",
    "HEALTH_ERR",
    "unprotected",
    "damaged",
    "unavailable",
    "incomplete",
    "UNREACHABLE",
  ],
};

export function Badge({ text }: { text: string }) {
  const [word = text] = text.split(","); // as in "Crashed, exit 1"
  const tone = Object.keys(tones).find((each) => tones[each]?.includes(word)) ?? "calm";
  return <span class={`badge ${tone}`}>{statusWord(text)}</span>;
}

export function When({ time, never = "–" }: { time: string | undefined; never?: string }) {
  const at = moment(time);
  if (at === undefined) return <span class="faint">{never}</span>;
  return (
    <time dateTime={new Date(at).toISOString()} title={new Date(at).toLocaleString()}>
      {ago(at, now.value)}
    </time>
  );
}

export function Notice({ tone = "calm", children }: { tone?: "calm" | "busy" | "bad"; children: ComponentChildren }) {
  return (
    <div class={`notice ${tone}`} role={tone === "bad" ? "alert" : undefined}>
      {tone === "calm" ? <Info /> : <CircleAlert />}
      <div>{children}</div>
    </div>
  );
}

export const Spinner = () => <LoaderCircle class="spinner" />;

export function Waiting({ text = "Loading" }: { text?: string }) {
  return (
    <p class="waiting" role="status">
      <Spinner /> {text}
    </p>
  );
}

/** What a query has read, or why it has not. */
export function Loaded<T>(props: { from: { data?: T; error?: ApiError }; children: (data: T) => ComponentChildren }) {
  const { data, error } = props.from;
  if (data !== undefined) return <>{props.children(data)}</>;
  return error ? <Notice tone="bad">{error.message}</Notice> : <Waiting />;
}

export function Empty({ title, children }: { title: string; children?: ComponentChildren }) {
  return (
    <div class="empty">
      <strong>{title}</strong>
      {children}
    </div>
  );
}

export function Card(props: { title: string; tools?: ComponentChildren; children: ComponentChildren }) {
  return (
    <section class="tile">
      <header>
        <h2>{props.title}</h2>
        {props.tools}
      </header>
      {props.children}
    </section>
  );
}

/** Rows whose value is empty are left out. */
export function Facts({ of }: { of: Record<string, ComponentChildren> }) {
  return (
    <dl class="facts">
      {Object.entries(of)
        .filter(([, value]) => value !== undefined && value !== "" && value !== false)
        .map(([name, value]) => (
          <div key={name}>
            <dt>{name}</dt>
            <dd>{value}</dd>
          </div>
        ))}
    </dl>
  );
}

interface MeterProps {
  label: string;
  used: number;
  total: number;
  text: string;
  fullIsGood?: boolean;
}

export function Meter({ label, used, total, text, fullIsGood }: MeterProps) {
  return (
    <span class="meter">
      <progress
        aria-label={label}
        value={used}
        max={total || 1}
        class={used / total > 0.9 && !fullIsGood ? "full" : undefined}
      >
        {percent(used / total)}
      </progress>
      {text}
    </span>
  );
}

/** Text to be taken elsewhere: a command, a token. */
export function Copyable({ text, label }: { text: string; label: string }) {
  const copied = useSignal("");
  const copy = async () => {
    await navigator.clipboard.writeText(text);
    copied.value = text;
  };
  return (
    <div class="copyable">
      {/* biome-ignore lint/a11y/noNoninteractiveTabindex: what scrolls must be reached by keyboard */}
      <pre tabIndex={0}>{text}</pre>
      <button type="button" class="icon" aria-label={`Copy ${label}`} title="Copy" onClick={copy}>
        {copied.value === text ? <Check /> : <Copy />}
      </button>
    </div>
  );
}

import { signal } from "@preact/signals";
import { CircleAlert, CircleCheck, X } from "lucide-preact";

interface Toast {
  text: string;
  failed: boolean;
}

const toasts = signal<Toast[]>([]);
const shownMilliseconds = 5000;

function dismiss(toast: Toast): void {
  toasts.value = toasts.value.filter((each) => each !== toast);
}

/** A failure stays until it is dismissed. */
export function tell(text: string, failed = false): void {
  const toast = { text, failed };
  toasts.value = [...toasts.value.filter((each, at, all) => each.failed || at >= all.length - 3), toast];
  if (!failed) setTimeout(() => dismiss(toast), shownMilliseconds);
}

export function Toasts() {
  return (
    <div class="toasts" role="status">
      {toasts.value.map((toast) => (
        <div key={toast} class={toast.failed ? "toast bad" : "toast good"}>
          {toast.failed ? <CircleAlert /> : <CircleCheck />}
          <span>{toast.text}</span>
          <button type="button" class="icon" aria-label="Dismiss" onClick={() => dismiss(toast)}>
            <X />
          </button>
        </div>
      ))}
    </div>
  );
}

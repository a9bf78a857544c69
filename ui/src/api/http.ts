export interface Call {
  method: string;
  url: string;
  body?: unknown;
  file?: Blob | FormData;
  headers?: Record<string, string>;
}

export interface Answer<T> {
  metadata: T;
  etag: string;
  /** The request goes on as an operation, which `metadata` is. */
  running: boolean;
}

export class ApiError extends Error {
  /** `status` is 0 where no answer came. */
  constructor(
    message: string,
    readonly status: number,
  ) {
    super(message);
  }

  get unreachable(): boolean {
    return this.status === 0 || this.status === 502 || this.status === 503;
  }
}

const noAnswer = () => new ApiError("The server is not responding", 0);

export function asApiError(problem: unknown): ApiError {
  if (problem instanceof ApiError) return problem;
  return new ApiError(problem instanceof Error ? problem.message : String(problem), 400);
}

function opened<T>(status: number, text: string, etag: string | null): Answer<T> {
  let envelope: { type: string; error?: string; metadata: T };
  try {
    envelope = JSON.parse(text);
  } catch {
    throw new ApiError(`The server responded with status ${status}`, status);
  }
  if (envelope.type === "error") throw new ApiError(envelope.error ?? "Refused", status);
  return { metadata: envelope.metadata, etag: etag ?? "", running: envelope.type === "async" };
}

/** For what may be asked twice: a browser drops requests when its host's network changes. */
export async function persistently<T>(ask: () => Promise<T>, tries = 4): Promise<T> {
  return ask().catch((problem) => (tries > 1 ? persistently(ask, tries - 1) : Promise.reject(problem)));
}

const changesNothing = ({ method, url }: Call) => method === "GET" || method === "HEAD" || /[?&]plan=true/.test(url);

/** The answer as it comes, for files and logs. */
export async function request(call: Call): Promise<Response> {
  const json = call.body !== undefined;
  const ask = () =>
    fetch(call.url, {
      method: call.method,
      headers: { ...(json && { "Content-Type": "application/json" }), ...call.headers },
      body: json ? JSON.stringify(call.body) : null,
      cache: "no-store",
    });
  const response = await (changesNothing(call) ? persistently(ask) : ask()).catch(() => Promise.reject(noAnswer()));
  if (!response.ok) opened(response.status, await response.text().catch(() => ""), null);
  return response;
}

export async function send<T>(call: Call): Promise<Answer<T>> {
  const response = await request(call);
  const text = await response.text().catch(() => Promise.reject(noAnswer()));
  return opened(response.status, text, response.headers.get("ETag"));
}

export async function get<T>(url: string): Promise<T> {
  return (await send<T>({ method: "GET", url })).metadata;
}

/** By XMLHttpRequest, because fetch does not tell how much it has sent. */
export function upload<T>(call: Call, progress: (done: number, total: number) => void, stop: AbortSignal) {
  return new Promise<XMLHttpRequest>((resolve, reject) => {
    const sending = new XMLHttpRequest();
    sending.open(call.method, call.url);
    if (call.file instanceof Blob) sending.setRequestHeader("Content-Type", "application/octet-stream");
    for (const [name, value] of Object.entries(call.headers ?? {})) sending.setRequestHeader(name, asBytes(value));
    sending.upload.onprogress = (event) => progress(event.loaded, event.total);
    sending.onload = () => resolve(sending);
    sending.onerror = () => reject(noAnswer());
    sending.onabort = () => reject(new ApiError("The upload was cancelled", 400));
    stop.onabort = () => sending.abort();
    sending.send(call.file);
  }).then((sent) => opened<T>(sent.status, sent.responseText, null));
}

/** A header's characters are bytes: other text goes as UTF-8. */
function asBytes(text: string): string {
  return String.fromCharCode(...new TextEncoder().encode(text));
}

import { signal, useSignal } from "@preact/signals";
import { asApiError, send } from "../api/http";
import { decoded } from "../api/urls";
import { connect } from "../live/stream";
import { Copyable, Notice } from "../widgets/basics";
import { forgetDrafts } from "../widgets/draft";
import { TextField } from "../widgets/fields";

const refusal = signal("");

export async function logIn(token: string): Promise<void> {
  try {
    await send({ method: "POST", url: "/browser/login", body: { token } });
    refusal.value = "";
  } catch (problem) {
    const { status, message } = asApiError(problem);
    refusal.value =
      status === 403 && message === "not authorized"
        ? "This token was already used, has expired, or belongs to another server."
        : message;
  }
  await connect();
}

export async function logOut(): Promise<void> {
  await send({ method: "POST", url: "/browser/logout" }).catch(() => undefined);
  forgetDrafts();
  location.assign("/ui/"); // nothing of this user stays in the page
}

function TokenForm({ oidc }: { oidc: boolean }) {
  const token = useSignal("");
  const submit = (event: Event) => {
    event.preventDefault();
    // The token may come alone, in its link, or in the line that lxc prints before it.
    void logIn(decoded(token.value.replace(/^.*(#token=|token:\s)/is, "")));
  };
  return (
    <>
      {oidc && (
        <a class="button primary" href="/oidc/login">
          Log in with single sign-on
        </a>
      )}
      <form class="stack" onSubmit={submit}>
        <TextField label="Token" of={token} rows={3} />
        {refusal.value && <Notice tone="bad">{refusal.value}</Notice>}
        <button type="submit" class={oidc ? undefined : "primary"} disabled={!token.value.trim()}>
          Log in with the token
        </button>
      </form>
      <p class="faint">An administrator creates one on the server:</p>
      <Copyable label="the command" text="troupe ui --link my-browser" />
      <p class="faint">
        A browser that has a trusted client certificate needs no token. Select the certificate when the browser asks.
      </p>
    </>
  );
}

export function Login({ oidc, reason }: { oidc: boolean; reason?: string }) {
  document.title = "Log in · Troupe";
  return (
    <main class="login">
      <div class="tile stack">
        <h1 class="brand">Troupe</h1>
        {location.protocol === "https:" ? (
          <TokenForm oidc={oidc} />
        ) : (
          <Notice tone="busy">{reason ?? "The server does not trust this client."}</Notice>
        )}
      </div>
    </main>
  );
}

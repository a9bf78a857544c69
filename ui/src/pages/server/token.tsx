import { session } from "../../live/session";
import { Copyable } from "../../widgets/basics";

/** What clients and servers take: base64 of these fields as JSON. */
export function tokenOf(fields: object): string {
  return btoa(String.fromCharCode(...new TextEncoder().encode(JSON.stringify(fields))));
}

/** What the operation of a token tells of it. */
export interface Issued {
  secret: string;
  fingerprint: string;
  addresses: string[];
  expiresAt?: string;
}

export function issuedToken(name: object, { secret, fingerprint, addresses, expiresAt }: Issued): string {
  return tokenOf({ ...name, fingerprint, addresses, secret, expires_at: expiresAt ?? "0001-01-01T00:00:00Z" });
}

/** The server shows a token once. */
export function ClientToken({ token }: { token: string }) {
  const [address] = session.value?.server.environment.addresses ?? [];
  const origin = location.protocol === "https:" ? location.origin : `https://${address}`;
  return (
    <div class="stack">
      <p>This is shown once, and works once. For a client:</p>
      <Copyable label="the command" text={`lxc remote add ${session.value?.server.environment.server_name} ${token}`} />
      <p>For a browser:</p>
      <Copyable label="the link" text={`${origin}/ui/#token=${encodeURIComponent(token)}`} />
    </div>
  );
}

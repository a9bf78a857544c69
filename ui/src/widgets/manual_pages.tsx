import { marked, type Token, type Tokens } from "marked";
import type { ComponentChildren } from "preact";
import authorization from "../../../docs/how-to/authorization.md";
import backupChecks from "../../../docs/how-to/backup-checks.md";
import backupJobs from "../../../docs/how-to/backup-jobs.md";
import backups from "../../../docs/how-to/backups.md";
import cloud from "../../../docs/how-to/cloud.md";
import cluster from "../../../docs/how-to/cluster.md";
import images from "../../../docs/how-to/images.md";
import instances from "../../../docs/how-to/instances.md";
import monitoring from "../../../docs/how-to/monitoring.md";
import acls from "../../../docs/how-to/network-acls.md";
import networks from "../../../docs/how-to/networks.md";
import profiles from "../../../docs/how-to/profiles.md";
import projects from "../../../docs/how-to/projects.md";
import replication from "../../../docs/how-to/replication.md";
import restore from "../../../docs/how-to/restore.md";
import sinks from "../../../docs/how-to/sinks.md";
import pools from "../../../docs/how-to/storage-pools.md";
import timeline from "../../../docs/how-to/undo.md";
import volumes from "../../../docs/how-to/volumes.md";
import webUi from "../../../docs/how-to/web-ui.md";

/** By the first part of a page's address. The texts are in the page, so that a site without internet has them. */
const manuals: Record<string, string> = {
  access: authorization,
  "backup-jobs": `${backupJobs}\n${restore}`,
  backups: `${backupChecks}\n${backups}`,
  cloud,
  cluster,
  create: instances,
  images,
  instances,
  metrics: monitoring,
  "network-acls": acls,
  networks,
  pools,
  profiles,
  projects,
  readers: sinks,
  "replication-jobs": replication,
  sinks,
  timeline,
  topology: networks,
  volumes,
  warnings: monitoring,
};

function markdownTable({ header, rows }: Tokens.Table) {
  return (
    <table>
      <thead>
        <tr>
          {header.map((cell, at) => (
            <th key={at}>{rendered(cell.tokens)}</th>
          ))}
        </tr>
      </thead>
      <tbody>
        {rows.map((row, at) => (
          <tr key={at}>
            {row.map((cell, at) => (
              <td key={at}>{rendered(cell.tokens)}</td>
            ))}
          </tr>
        ))}
      </tbody>
    </table>
  );
}

const elements: Record<string, "h3" | "p" | "strong" | "em" | "li"> = {
  heading: "h3",
  paragraph: "p",
  strong: "strong",
  em: "em",
  list_item: "li",
};

function rendered(tokens: Token[] = []): ComponentChildren {
  return (tokens as Tokens.Generic[]).map((token, at) => {
    const Element = elements[token.type];
    if (Element) return <Element key={at}>{rendered(token.tokens)}</Element>;
    if (token.type === "code") return <pre key={at}>{token.text}</pre>;
    if (token.type === "codespan") return <code key={at}>{token.text}</code>;
    if (token.type === "list")
      return token.ordered ? <ol key={at}>{rendered(token.items)}</ol> : <ul key={at}>{rendered(token.items)}</ul>;
    if (token.type === "table") return markdownTable(token as Tokens.Table);
    if (token.type === "image" || token.type === "html") return null;
    return token.tokens ? rendered(token.tokens) : token.text;
  });
}

export const manualOf = (section: string) =>
  rendered(marked.lexer((Object.hasOwn(manuals, section) && manuals[section]) || webUi));

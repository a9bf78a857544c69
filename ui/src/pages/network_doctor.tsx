import { about, useLive } from "../live/query";
import { Actions } from "../widgets/actions";
import { Badge, Card, Copyable, Loaded } from "../widgets/basics";

interface Finding {
  subject: string;
  check: string;
  status: string;
  message: string;
  fix: string[];
}

const changes = about("network-updated", "network-repaired", "instance-network-repaired");

function Problem({ check, status, message, fix }: Finding) {
  return (
    <Card title={check} tools={<Badge text={status} />}>
      <p>{message}</p>
      {fix.length > 0 && <Copyable text={fix.join("\n")} label="the commands that fix it" />}
    </Card>
  );
}

/** The findings of `troupe network doctor`, problems first. */
export function NetworkDoctor({ url }: { url: string }) {
  const findings = useLive<Finding[]>(url, changes);
  const keyOf = ({ subject, check, message }: Finding) => `${subject} ${check} ${message}`;
  return (
    <>
      <Actions of={[{ label: "Check again", run: () => findings.renew() }]} />
      <Loaded from={findings}>
        {(all) => (
          <>
            {all
              .filter(({ status }) => status !== "ok")
              .map((one) => (
                <Problem key={keyOf(one)} {...one} />
              ))}
            <Card title="Passed checks">
              <ul>
                {all
                  .filter(({ status }) => status === "ok")
                  .map((one) => (
                    <li key={keyOf(one)}>{one.message}</li>
                  ))}
              </ul>
            </Card>
          </>
        )}
      </Loaded>
    </>
  );
}

import type { Capacity } from "../api/overview";
import { size } from "../text/units";
import { Meter } from "./basics";

export const cpuText = (thousandths: number) => String(Number((thousandths / 1000).toFixed(1)));

export const sumOf = (all: Capacity[]): Capacity =>
  all.reduce((a, b) => ({ used: a.used + b.used, reserved: a.reserved + b.reserved, total: a.total + b.total }), {
    used: 0,
    reserved: 0,
    total: 0,
  });

/** Used, and there in all. With `reserved`, also what the limits of the instances add up to. */
export function CapacityMeter(props: {
  label: string;
  of: Capacity;
  format?: (value: number) => string;
  reserved?: boolean;
}) {
  const { label, of, format = size } = props;
  if (of.total <= 0) return <span class="faint">unknown</span>;
  const reserved = props.reserved && of.reserved > 0 ? `, ${format(of.reserved)} reserved` : "";
  return (
    <Meter
      label={label}
      used={of.used}
      total={of.total}
      text={`${format(of.used)} of ${format(of.total)}${reserved}`}
    />
  );
}

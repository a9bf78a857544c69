import { useSignal } from "@preact/signals";

export interface Series {
  name: string;
  /** Milliseconds since 1970, and the value. */
  points: [number, number][];
}

export interface Mark {
  time: number;
  text: string;
}

interface Props {
  title: string;
  series: Series[];
  format: (value: number) => string;
  /** The scale goes at least so high, so that noise does not look like load. */
  least: number;
  /** The scale goes so high, and a line marks it. */
  limit?: number;
  /** The period that is shown, if not that of the points. The line has a gap between points that are more than `gap` apart. */
  period?: { from: number; to: number; gap: number };
  marks?: Mark[];
}

const [width, height] = [600, 140];
const spanLeast = 30_000;

const nearest = ({ points }: Series, time: number) =>
  points.reduce<[number, number] | undefined>(
    (best, each) => (best && Math.abs(best[0] - time) < Math.abs(each[0] - time) ? best : each),
    undefined,
  );

function unbrokenParts({ points }: Series, gap: number): Series["points"][] {
  const parts: Series["points"][] = [[]];
  for (const [at, point] of points.entries()) {
    if (point[0] - (points[at - 1] ?? point)[0] > gap) parts.push([]);
    parts.at(-1)?.push(point);
  }
  return parts;
}

function timeLabel(time: number, span: number): string {
  const day = 86_400_000;
  const options: Intl.DateTimeFormatOptions =
    span > 2 * day ? { day: "numeric", month: "short" } : { timeStyle: span > 600_000 ? "short" : "medium" };
  return new Date(time).toLocaleString(undefined, options);
}

export function Chart({ title, series, format, least, limit, period, marks = [] }: Props) {
  const pointer = useSignal<number | undefined>(undefined); // 0 at the left edge, 1 at the right
  const all = series.flatMap(({ points }) => points);
  const end = Math.max(...all.map(([time]) => time), period?.to ?? 0) || Date.now();
  const span = Math.max(end - (period?.from ?? Math.min(...all.map(([time]) => time), end)), spanLeast);
  const top = Math.max(...all.map(([, value]) => value * (limit ? 1 : 1.15)), limit || least);
  const x = (time: number) => (width * Math.max(1 - (end - time) / span, 0)).toFixed(1);
  const y = (value: number) => (height * (1 - value / top)).toFixed(1);
  // The first point stands twice, so that a single one is drawn as a dot.
  const drawn = (points: Series["points"]) =>
    [...points.slice(0, 1), ...points].map(([time, value]) => `${x(time)},${y(value)}`).join(" ");
  const pointed = end - span * (1 - (pointer.value ?? 1));
  const read = (one: Series) => nearest(one, pointed);
  const shownMarks = marks.filter(({ time }) => time >= end - span);
  const near = pointer.value !== undefined && shownMarks.find(({ time }) => Math.abs(time - pointed) < span / 60);
  const point = (event: PointerEvent & { currentTarget: Element }) => {
    const { left, width } = event.currentTarget.getBoundingClientRect();
    pointer.value = event.type === "pointerleave" ? undefined : (event.clientX - left) / width;
  };
  const line = (points: Series["points"]) => (
    <g key={points[0]?.[0]}>
      {series.length === 1 && points[0] && (
        <polygon points={`${x(points[0][0])},${height} ${drawn(points)} ${x(points.at(-1)?.[0] ?? end)},${height}`} />
      )}
      <polyline points={drawn(points)} />
    </g>
  );
  return (
    <figure class="chart">
      <figcaption>
        <strong>{title}</strong>
        {series.map((one, at) => (
          <span key={one.name} class={`series-${at}`}>
            {one.name} <b>{read(one) ? format(read(one)?.[1] ?? 0) : "–"}</b>
          </span>
        ))}
      </figcaption>
      <div class="values">
        {[top, top / 2, 0].map((value) => (
          <span key={value}>{format(value)}</span>
        ))}
      </div>
      <svg
        role="img"
        aria-label={`${title} over time`}
        viewBox={`0 0 ${width} ${height}`}
        preserveAspectRatio="none"
        onPointerMove={point}
        onPointerLeave={point}
      >
        <path class="grid" d={`M0 0H${width}M0 ${height / 2}H${width}M0 ${height}H${width}`} />
        {limit ? <path class="limit" d={`M0 ${y(limit)}H${width}`} /> : null}
        {shownMarks.map(({ time, text }) => (
          <path key={`${time} ${text}`} class="mark" d={`M${x(Math.min(time, end))} 0V${height}`}>
            <title>{text}</title>
          </path>
        ))}
        {series.map((one, at) => (
          <g key={one.name} class={`series-${at}`}>
            {unbrokenParts(one, period?.gap ?? span).map(line)}
          </g>
        ))}
        {pointer.value !== undefined && <path class="grid" d={`M${pointer.value * width} 0V${height}`} />}
      </svg>
      <div class="scale">
        {pointer.value === undefined ? (
          [1, 0.5, 0].map((share) => <span key={share}>{timeLabel(end - span * share, span)}</span>)
        ) : (
          <span>
            {new Date(near ? near.time : pointed).toLocaleString()}
            {near && `: ${near.text}`}
          </span>
        )}
      </div>
    </figure>
  );
}

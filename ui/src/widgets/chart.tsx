import { useSignal } from "@preact/signals";

export interface Series {
  name: string;
  /** Milliseconds since 1970, and the value. */
  points: [number, number][];
}

interface Props {
  title: string;
  series: Series[];
  format: (value: number) => string;
  /** The scale goes at least so high, so that noise does not look like load. */
  least: number;
}

const [width, height] = [600, 140];
const spanLeast = 30_000;

const nearest = ({ points }: Series, time: number) =>
  points.reduce<[number, number] | undefined>(
    (best, each) => (best && Math.abs(best[0] - time) < Math.abs(each[0] - time) ? best : each),
    undefined,
  );

export function Chart({ title, series, format, least }: Props) {
  const pointer = useSignal<number | undefined>(undefined); // 0 at the left edge, 1 at the right
  const all = series.flatMap(({ points }) => points);
  const end = Math.max(...all.map(([time]) => time), 0);
  const span = Math.max(end - Math.min(...all.map(([time]) => time), end), spanLeast);
  const top = Math.max(...all.map(([, value]) => value * 1.15), least);
  const x = (time: number) => (width * (1 - (end - time) / span)).toFixed(1);
  const drawn = ({ points }: Series) =>
    points.map(([time, value]) => `${x(time)},${(height * (1 - value / top)).toFixed(1)}`).join(" ");
  const read = (one: Series) => nearest(one, end - span * (1 - (pointer.value ?? 1)));
  const point = (event: PointerEvent & { currentTarget: Element }) => {
    const { left, width } = event.currentTarget.getBoundingClientRect();
    pointer.value = event.type === "pointerleave" ? undefined : (event.clientX - left) / width;
  };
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
      <svg
        role="img"
        aria-label={`${title} over time`}
        viewBox={`0 0 ${width} ${height}`}
        preserveAspectRatio="none"
        onPointerMove={point}
        onPointerLeave={point}
      >
        <path class="grid" d={`M0 0H${width}M0 ${height / 2}H${width}M0 ${height}H${width}`} />
        {series.map((one, at) => (
          <g key={one.name} class={`series-${at}`}>
            {series.length === 1 && one.points[0] && (
              <polygon points={`${x(one.points[0][0])},${height} ${drawn(one)} ${width},${height}`} />
            )}
            <polyline points={drawn(one)} />
          </g>
        ))}
        {pointer.value !== undefined && <path class="grid" d={`M${pointer.value * width} 0V${height}`} />}
      </svg>
      <div class="scale">
        <span>last {span < 90_000 ? `${Math.round(span / 1000)} s` : `${Math.round(span / 60_000)} min`}</span>
        <span>0 to {format(top)}</span>
      </div>
    </figure>
  );
}

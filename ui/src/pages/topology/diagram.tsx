import { useSignal } from "@preact/signals";
import {
  ArrowLeftRight,
  Box as Container,
  Ellipsis,
  Globe,
  type LucideIcon,
  Monitor,
  Network,
  Router,
  Split,
} from "lucide-preact";
import type { RefObject } from "preact";
import { useLayoutEffect, useRef } from "preact/hooks";
import { Badge } from "../../widgets/basics";
import { href } from "../../widgets/router";
import { layOut } from "./layout";
import type { NodeKind, TreeNode } from "./tree";

type Resize = NonNullable<TreeNode["resize"]>;

const icons: Record<NodeKind, LucideIcon> = {
  uplink: Globe,
  router: Router,
  peer: ArrowLeftRight,
  network: Network,
  listener: Split,
  container: Container,
  vm: Monitor,
  more: Ellipsis,
};

function NodeText({ node: { kind, title, status, lines } }: { node: TreeNode }) {
  const Icon = icons[kind];
  return (
    <>
      <span class="node-title">
        <Icon />
        <strong>{title}</strong>
        {status && <Badge text={status} />}
      </span>
      {lines.map((line, at) => (
        <small key={at}>{line}</small>
      ))}
    </>
  );
}

/** A link, a button or plain text. The tooltip has the text that a narrow box cuts off. */
function NodeView({ node, onResize }: { node: TreeNode; onResize: (resize: Resize) => void }) {
  const { id, kind, title, lines, role, page, resize } = node;
  const common = {
    class: `node ${kind}`,
    "data-node": id,
    "aria-description": role,
    title: [title, ...lines].join("\n"),
    children: <NodeText node={node} />,
  };
  if (resize) return <button {...common} type="button" onClick={() => onResize(resize)} />;
  return page ? <a {...common} href={href(page.parts, page.project)} /> : <div {...common} />;
}

function useWidth(element: RefObject<HTMLElement | null>): number {
  const width = useSignal(0);
  useLayoutEffect(() => {
    const measure = () => {
      width.value = element.current?.clientWidth ?? 0;
    };
    const observer = new ResizeObserver(measure);
    if (element.current) observer.observe(element.current);
    measure();
    return () => observer.disconnect();
  }, []);
  return width.value;
}

/** The nodes are HTML within the SVG, because SVG text cannot end in an ellipsis. */
export function Diagram({ roots, onResize }: { roots: TreeNode[]; onResize: (list: string, length: number) => void }) {
  const frame = useRef<HTMLDivElement>(null);
  const focused = useRef<string | undefined>(undefined);
  const width = useWidth(frame);
  const { boxes, wires, height } = layOut(width > 0 ? roots : [], width);
  const resize = ({ list, length, focus }: Resize) => {
    focused.current = focus;
    onResize(list, length);
  };
  useLayoutEffect(() => {
    if (!focused.current) return;
    const node = frame.current?.querySelector<HTMLElement>(`[data-node="${CSS.escape(focused.current)}"]`);
    node?.focus({ preventScroll: true });
    node?.scrollIntoView({ block: "nearest" });
    focused.current = undefined;
  });
  return (
    <section class="tile topology" aria-label="Diagram">
      <div ref={frame}>
        <svg width="100%" height={height} role="none">
          <g>
            {wires.map(({ id, kind, path }) => (
              <path key={id} class={`wire ${kind}`} d={path} />
            ))}
          </g>
          {boxes.map(({ node, ...place }) => (
            <foreignObject key={node.id} {...place}>
              <NodeView node={node} onResize={resize} />
            </foreignObject>
          ))}
        </svg>
      </div>
    </section>
  );
}

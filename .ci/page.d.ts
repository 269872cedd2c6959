// What the scripts that .ci/javascript checks use of the page: only that, and written by hand.

// The data: see sim/core/src/page/data.rs, sim/src/explain/odds.rs and sim/src/live/mod.rs.
type Point = { at_ns: number; failed: number };
type Turn = { at_ns: number; before: number; after: number; what: string[] };
type Odds = { branches: number; points: Point[]; certain: Turn; steepest: Turn | null; is_rough: boolean };
type Added = { at_ns: number | null; text: string };
type Rows = { columns: string[]; rows: (string | null)[][] };
type Wish =
  | { do: 'fault'; at_ns: number; keys: string }
  | { do: 'send' | 'peek'; at_ns: number; node: number; sql: string }
  | { do: 'undo'; action: number };
/** Not every kind of event has these fields. An answer has them. */
type FilmedEvent = { at_ns: number; what: string; text: string; outcome: string; since_ns: number | null };

// The elements by their ids: see live.html and page.html.
type Field = 'speed' | 'victim' | 'peer' | 'lasting' | 'sql';
type Elements = Record<Field, HTMLSelectElement | HTMLInputElement> &
  Record<'play' | 'restart' | 'rewind' | 'undo' | 'heal' | 'cut' | 'send', HTMLButtonElement> &
  Record<'said' | 'checks' | 'console' | 'head' | 'save' | 'added' | 'live', HTMLElement> & { actions: { children: HTMLCollectionOf<HTMLButtonElement> } };

// The globals of the older scripts in sim/core/src/page.
declare const run: {
  passed: boolean;
  found_ns: number;
  verdict_line: string;
  odds: Odds | null;
  /** Only in the live view. */
  live: { added: Added[]; peace_ns: number; checks: [string, number][]; version: number };
};
declare const events: FilmedEvent[];
declare const faults: { at: number; until: number; kind: string; text: string }[];
declare const nodes: number[];
declare const END: number;
declare const GUTTER: number;
declare const SANS: string;
declare const colour: Record<'line' | 'muted' | 'bad', string>;
declare const cursor: { t: number; i: number };
declare const over: HTMLElement;
declare let glides: boolean;
declare function atNs(event: { at_ns: number }): number;
declare function upTo<T>(list: T[], x: number, key: (item: T) => number): number;
declare function clock(ns: number, decimals?: number): string;
declare function grouped(n: number): string;
declare function xOf(t: number): number;
declare function show(start: number, end: number): void;
declare function setCursor(t: number, i?: number): void;
declare function jump(t: number): void;
declare function refresh(lanesChanged?: boolean): void;
declare function readColours(): void;
declare function penFor(canvas: HTMLCanvasElement, width: number, height: number): CanvasRenderingContext2D;
declare function element<Id extends keyof Elements>(id: Id): Elements[Id];
declare function make<Tag extends keyof HTMLElementTagNameMap>(
  tag: Tag,
  name: string,
  ...children: (Node | string)[]
): HTMLElementTagNameMap[Tag];
declare function write(target: Node, text: string): void;
declare function classify(target: Element, name: string): void;

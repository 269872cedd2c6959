// The visible part of the run, the layout of the canvas, and the formats of times and colours.

/** The window: the part of the run that is visible. Use `show` to change it. */
const view = { start: 0, end: END };

/** The moment that the panel shows: a time, and the index of the last event until then. */
const cursor = { t: 0, i: -1 };

/** The length of the shortest window: one microsecond. The run has hardly any finer times. */
const SHORTEST = Math.min(END, run.is_in_steps ? 5e6 : 1000);

/** Moves the window, but keeps it inside the run. */
function show(start, end) {
  const length = Math.min(END, Math.max(SHORTEST, end - start));
  view.start = Math.max(0, Math.min(END - length, start));
  view.end = view.start + length;
}

/** Multiplies the length of the window by a factor. The time `t` stays at its place on the screen. */
function zoom(factor, t) {
  const length = Math.min(END, Math.max(SHORTEST, (view.end - view.start) * factor));
  const share = (t - view.start) / (view.end - view.start);
  show(t - share * length, t - share * length + length);
}

// Layout, in CSS pixels. `y` is the upper edge of a lane, and `scroll` the height above the visible part.

const GUTTER = 52;
const AXIS = 24;
const PHASES = 18;
const FAULT = 17;
const FOOT = 20;
const LEAST_NODE = 30;

const sheet = { width: 0, height: 0, scroll: 0, plot: 1, faults: 0, nodes: [], clients: new Map(), bottom: 0 };

const MOST_NODE = 66;
const MOST_CLIENT = 26;

/** Returns the height above the lanes. */
const headHeight = () => AXIS + PHASES + 4 + faultRows * FAULT + (faultRows ? 6 : 0);

/** Returns the largest height that the lanes can use. */
const mostHeight = () => headHeight() + nodes.length * MOST_NODE + 6 + clients.length * MOST_CLIENT + FOOT;

/** Distributes the height to the lanes. Returns the height of the whole sheet, which can be larger. */
function arrange(width, height) {
  sheet.width = width;
  sheet.plot = Math.max(1, width - GUTTER - 10);
  sheet.faults = AXIS + PHASES + 4;
  const above = headHeight();
  const free = height - above - 6 - FOOT;
  // The lane of a node is three times as high as that of a client.
  const unit = free / (nodes.length * 3 + clients.length);
  const nodeHeight = Math.max(LEAST_NODE, Math.min(MOST_NODE, unit * 3));
  const clientHeight = Math.max(12, Math.min(MOST_CLIENT, (free - nodes.length * nodeHeight) / clients.length));
  let y = above;
  sheet.nodes = [null, ...nodes.map(() => ({ y: (y += nodeHeight) - nodeHeight, h: nodeHeight }))];
  y += 6;
  sheet.clients = new Map(
    clients.map((client) => [client, { y: (y += clientHeight) - clientHeight, h: clientHeight }]),
  );
  sheet.bottom = y;
  sheet.height = Math.max(height, Math.ceil(y + FOOT));
  return sheet.height;
}

const xOf = (t) => GUTTER + ((t - view.start) / (view.end - view.start)) * sheet.plot;
const timeOf = (x) => Math.round(view.start + ((x - GUTTER) / sheet.plot) * (view.end - view.start));
const clampTime = (t) => Math.max(0, Math.min(END, t));

/** Returns the position of a node's bar in its lane. Marks are above it, and the log is below it if there is room. */
function barOf(node) {
  const { y, h } = sheet.nodes[node];
  const height = Math.round(16 + Math.max(0, h - 44) * 0.3);
  return { y: y + 11, h: height, log: y + 13 + height, logH: h - height - 17 };
}

/** Returns the `y` at which messages of a node or client begin and end, or null if it has no lane. */
function placeY(place) {
  const number = Number(place.slice(1));
  if (place[0] === 'n' && sheet.nodes[number]) {
    const bar = barOf(number);
    return bar.y + bar.h / 2;
  }
  const lane = place[0] === 'c' && sheet.clients.get(number);
  return lane ? lane.y + lane.h / 2 : null;
}

// Formats of times. Thin spaces group the digits.

const THIN = '\u202f';

/** The length of a step, in a run without time. */
const STEP = 1e6;

/** Formats a time with its unit. */
const instant = (ns, decimals) => (run.is_in_steps ? `step ${clock(ns)}` : `${clock(ns, decimals)} s`);

/** Formats a time as seconds with some decimals. */
function clock(ns, decimals = 6) {
  if (run.is_in_steps) return grouped(Math.floor(ns / STEP));
  const whole = Math.floor(ns / 1e9);
  const digits = String(Math.round(ns % 1e9))
    .padStart(9, '0')
    .slice(0, decimals);
  return digits ? `${whole}.${digits.replace(/(\d{3})(?=\d)/g, `$1${THIN}`)}` : String(whole);
}

/** Formats a duration in a suitable unit. */
function duration(ns) {
  if (run.is_in_steps) return ns === STEP ? '1 step' : `${clock(ns)} steps`;
  if (ns >= 1e9) return `${(ns / 1e9).toPrecision(3)} s`;
  if (ns >= 1e6) return `${Number((ns / 1e6).toPrecision(3))} ms`;
  if (ns >= 1e3) return `${Number((ns / 1e3).toPrecision(3))} µs`;
  return `${ns} ns`;
}

const grouped = (n) => String(n).replace(/\B(?=(\d{3})+$)/g, ',');

/** Returns the time between two labels of the axis: 1, 2 or 5 times a power of ten, and at least `least` pixels. */
function tick(least) {
  const wanted = Math.max(run.is_in_steps ? STEP : 0, ((view.end - view.start) / sheet.plot) * least);
  const power = 10 ** Math.floor(Math.log10(wanted));
  return [1, 2, 5, 10].map((x) => x * power).find((step) => step >= wanted);
}

// Colours come from the style sheet, which has a light and a dark theme.

const colour = {};
const pattern = {};

/** Returns a pattern of diagonal lines. */
function hatch(stroke, gap, width) {
  const tile = document.createElement('canvas');
  tile.width = tile.height = gap;
  const pen = tile.getContext('2d');
  pen.strokeStyle = stroke;
  pen.lineWidth = width;
  pen.beginPath();
  for (const shift of [-gap, 0, gap]) {
    pen.moveTo(shift - 1, gap + 1);
    pen.lineTo(shift + gap + 1, -1);
  }
  pen.stroke();
  return pen.createPattern(tile, 'repeat');
}

function readColours() {
  const style = getComputedStyle(document.documentElement);
  const names = [
    'paper',
    'panel',
    'ink',
    'muted',
    'faint',
    'line',
    'lane',
    'leader',
    'on-leader',
    'follower',
    'on-follower',
    'candidate',
    'on-candidate',
    'pre-candidate',
    'on-pre-candidate',
    'recovering',
    'on-recovering',
    'ok',
    'failed',
    'unknown',
    'bad',
    'on-bad',
    'cut',
    'fault',
    'on-fault',
    'disk',
    'probe',
    'cursor',
    'kind-0',
    'kind-1',
    'kind-2',
    'kind-3',
    'kind-4',
    'kind-5',
    'kind-6',
  ];
  for (const name of names) colour[name] = style.getPropertyValue(`--${name}`).trim();
  pattern.paused = hatch(colour.paper, 7, 2.5);
  pattern.cut = hatch(colour.cut, 8, 1);
}

/** Returns the colour of a role. An unknown role looks like a follower. */
const roleColour = (role) => colour[role] ?? colour.follower;
const kindColour = (kind) => colour[`kind-${kinds.indexOf(kind) % 7}`];

const MONO = 'ui-monospace, "SF Mono", Menlo, Consolas, "DejaVu Sans Mono", monospace';
const SANS = 'system-ui, -apple-system, "Segoe UI", Roboto, "Liberation Sans", sans-serif';

/** Clears a canvas, fits it to its size on the screen, and returns its context. */
function penFor(canvas, width, height) {
  const ratio = window.devicePixelRatio || 1;
  const [w, h] = [Math.round(width * ratio), Math.round(height * ratio)];
  if (canvas.width !== w || canvas.height !== h) {
    canvas.width = w;
    canvas.height = h;
    canvas.style.height = `${height}px`;
  }
  const pen = canvas.getContext('2d');
  pen.setTransform(ratio, 0, 0, ratio, 0, 0);
  pen.clearRect(0, 0, width, height);
  return pen;
}

/** The width of a character of the fixed-width font by font size. Measuring is slow, so each size is measured once. */
const signWidths = new Map();

/** Cuts a text to a width in the fixed-width font. Returns an empty text if there is hardly any room. */
function fitted(pen, text, size, width) {
  if (!signWidths.has(size)) {
    pen.font = `${size}px ${MONO}`;
    signWidths.set(size, pen.measureText('0').width);
  }
  const signs = Math.floor(width / signWidths.get(size));
  if (text.length <= signs) return text;
  return signs < 4 ? '' : `${text.slice(0, signs - 1)}…`;
}

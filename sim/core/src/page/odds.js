// The plot of the failure's probability over time. Each dot is a moment at which the run was branched.
/* exported oddsPlot */

const ODDS = { width: 640, height: 96, left: 44, right: 14, top: 8, bottom: 18 };

/**
 * Only for a run that has odds.
 * @returns {HTMLDivElement}
 */
function oddsPlot() {
  const { branches, points, certain, steepest, is_rough: isRough } = /** @type {Odds} */ (run.odds);
  const canvas = make('canvas', 'odds link');
  canvas.setAttribute('aria-label', 'The share of the branches that fail, over time');
  // The plot goes on a little, so that a rise at the very end can be seen.
  const end = Math.max(1, /** @type {Point} */ (points.at(-1)).at_ns * 1.05);
  /** @type {(t: number) => number} */
  const x = (t) => ODDS.left + (t / end) * (ODDS.width - ODDS.left - ODDS.right);
  /** @type {(failed: number) => number} */
  const y = (failed) => ODDS.top + (1 - failed / branches) * (ODDS.height - ODDS.top - ODDS.bottom);
  /** @type {() => void} */
  const draw = () => {
    const pen = penFor(canvas, ODDS.width, ODDS.height);
    pen.font = `11px ${SANS}`;
    pen.textBaseline = 'middle';
    pen.textAlign = 'right';
    for (const [failed, label] of /** @type {[number, string][]} */ ([
      [0, '0 %'],
      [branches, '100 %'],
    ])) {
      pen.fillStyle = colour.line;
      pen.fillRect(ODDS.left, y(failed), x(end) - ODDS.left, 1);
      pen.fillStyle = colour.muted;
      pen.fillText(label, ODDS.left - 6, y(failed));
    }
    pen.fillText(`${clock(end, 3)} s`, x(end), ODDS.height - 7);
    pen.textAlign = 'left';
    pen.fillText('0 s', ODDS.left, ODDS.height - 7);
    pen.strokeStyle = pen.fillStyle = colour.bad;
    pen.lineWidth = 1.5;
    pen.beginPath();
    for (const point of points) pen.lineTo(x(point.at_ns), y(point.failed));
    pen.lineTo(x(end), y(branches));
    pen.stroke();
    for (const point of points) pen.fillRect(x(point.at_ns) - 2, y(point.failed) - 2, 4, 4);
  };
  readColours();
  draw();
  matchMedia('(prefers-color-scheme: dark)').addEventListener('change', () => requestAnimationFrame(draw));
  canvas.addEventListener('click', (event) => {
    const at = (event.offsetX / canvas.clientWidth) * ODDS.width;
    /** @type {(point: Point) => number} */
    const distance = (point) => Math.abs(x(point.at_ns) - at);
    jump(points.reduce((best, point) => (distance(point) < distance(best) ? point : best)).at_ns);
  });
  /** @type {(title: string, moment: Turn) => HTMLParagraphElement} */
  const turn = (title, { at_ns: at, before, after, what }) => {
    const go = make('button', 'textual turn', `${clock(at)} s`);
    go.type = 'button';
    go.addEventListener('click', () => jump(at));
    return make('p', '', title, go, ` (${before} of ${branches} branches fail before, ${after} after): ${what.join('; ')}`);
  };
  const texts = steepest ? [turn('The odds rise most at ', steepest)] : [];
  if (certain.before === branches) texts.push(make('p', '', 'The failure is certain from the start.'));
  else texts.push(turn(`The failure is certain from ${isRough ? 'about ' : ''}`, certain));
  return make('div', '', canvas, ...texts);
}

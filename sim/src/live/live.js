// The live view. The page has a whole run, and shows it up to the cursor, which moves with the time.
// A wish of the visitor goes to the server, which plays the run again with it. Then the page loads that run, at the same moment.

/**
 * What outlives a load of the page.
 * @type {{ t: number, playing: boolean, said: string, fields: Record<string, string> }}
 */
const kept = { t: 0, playing: true, said: '', fields: {}, ...JSON.parse(sessionStorage.getItem('live') ?? '{}') };
/** @type {Field[]} */
const FIELDS = ['speed', 'victim', 'peer', 'lasting', 'sql'];

/** Stands for the text of the last action, which only the next page knows. */
const NEW_ACTION = 'the new action';

/** For how many real seconds the window shows the past. */
const PAST_SECONDS = 6;
const SHOWN_ROWS = 200;

const curtain = make('div', '');
curtain.id = 'curtain';
const answers = events.filter((event) => event.what === 'answer');
const verdictAt = run.passed ? END : run.found_ns;

/** Whether the server has yet to answer. The time stands still meanwhile, or a wish would come too late. */
let isWaiting = false;

/**
 * @param {string} text
 * @param {boolean} [isBad]
 * @returns {void}
 */
function say(text, isBad = false) {
  write(element('said'), text);
  classify(element('said'), isBad ? 'bad' : '');
}

/**
 * @param {boolean} playing
 * @returns {void}
 */
function setPlaying(playing) {
  kept.playing = playing;
  element('play').setAttribute('aria-pressed', String(playing));
  write(element('play'), playing ? 'Pause' : 'Play');
}

/**
 * Moves to a time, and keeps the cursor near the right edge of the window.
 * @param {number} t
 * @returns {void}
 */
function travel(t) {
  setCursor(t);
  const length = PAST_SECONDS * 1e9 * Number(element('speed').value);
  show(cursor.t - length * 0.85, cursor.t + length * 0.15);
  refresh(true);
}

/**
 * Sends a wish, and returns the answer. After an error, it shows that and returns null.
 * @param {Wish} body
 * @returns {Promise<object | null>}
 */
async function wish(body) {
  if (isWaiting) return null;
  isWaiting = true;
  say('…');
  try {
    const response = await fetch(`wish?version=${run.live.version}`, {
      method: 'POST',
      headers: { 'Content-Type': 'application/json' },
      body: JSON.stringify(body),
    });
    if (response.ok) return await response.json();
    say(await response.text(), true);
  } catch (error) {
    say(`The simulator does not answer. Is \`sim live\` still running? (${/** @type {Error} */ (error).message})`, true);
  } finally {
    isWaiting = false;
  }
  return null;
}

/** What the page says after its next load. */
let toSay = '';

/**
 * Changes the run, and loads it again.
 * @param {Wish} body
 * @param {string} said Without it, the page tells the new action.
 * @returns {Promise<void>}
 */
async function alter(body, said = '') {
  const answer = /** @type {{ at_ns?: number } | null} */ (await wish(body));
  if (!answer) return;
  [isWaiting, toSay] = [true, said || NEW_ACTION];
  // An action comes a moment after the cursor, and must show in a paused run too.
  setCursor(answer.at_ns ?? cursor.t);
  location.reload();
}

/** @returns {void} */
function keepState() {
  const fields = Object.fromEntries(FIELDS.map((id) => [id, element(id).value]));
  sessionStorage.setItem('live', JSON.stringify({ t: cursor.t, playing: kept.playing, said: toSay, fields }));
}

/**
 * @param {Added} action
 * @returns {string}
 */
function told({ at_ns: at, text }) {
  return `${clock(at ?? 0, 3)} s: ${text}`;
}

/**
 * @param {number} action
 * @returns {Promise<void>}
 */
function undo(action) {
  return alter({ do: 'undo', action }, `undone: ${run.live.added[action].text}`);
}

/** @returns {void} */
function listActions() {
  run.live.added.forEach((action, number) => {
    const [go, remove] = [make('button', '', told(action)), make('button', '', '×')];
    remove.title = 'Undo this action';
    go.addEventListener('click', () => travel(action.at_ns ?? 0));
    remove.addEventListener('click', () => undo(number));
    element('added').append(make('li', 'group joined', go, remove));
  });
}

/** @type {() => number} */
const now = () => Math.round(cursor.t);
/** @type {() => number} */
const victim = () => Number(element('victim').value);

/**
 * @param {string} keys
 * @param {boolean} lasts
 * @returns {Promise<void>}
 */
function addFault(keys, lasts) {
  const lasting = lasts && element('lasting').value ? `, for = "${element('lasting').value}"` : '';
  return alter({ do: 'fault', at_ns: now(), keys: keys + lasting });
}

/** @returns {Promise<void>} */
async function peek() {
  const [node, at] = [victim(), now()];
  const result = /** @type {Rows | null} */ (await wish({ do: 'peek', at_ns: at, node, sql: element('sql').value }));
  if (!result) return;
  const lines = [result.columns, ...result.rows.slice(0, SHOWN_ROWS).map((row) => row.map((value) => value ?? 'NULL'))];
  const widths = result.columns.map((_, k) => Math.max(...lines.map((line) => line[k].length)));
  const table = lines.map((line) => line.map((cell, k) => cell.padEnd(widths[k])).join('  ').trimEnd());
  const count = result.rows.length === 1 ? '1 row' : `${grouped(result.rows.length)} rows`;
  const part = result.rows.length > SHOWN_ROWS ? `, of which these are the first ${SHOWN_ROWS}` : '';
  say([`n${node} at ${clock(at, 3)} s has ${count}${part}:`, ...table].join('\n'));
}

/** @returns {void} */
function listenToVisitor() {
  /** @type {(target: HTMLElement, act: () => unknown) => void} */
  const press = (target, act) => target.addEventListener('click', act);
  press(element('play'), () => setPlaying(!kept.playing));
  press(element('restart'), () => travel(0));
  press(element('rewind'), () => travel(cursor.t - 1e9));
  press(element('undo'), () => undo(run.live.added.length - 1));
  press(element('heal'), () => addFault('heal = true', false));
  press(element('cut'), () => addFault(`partition = [[${victim()}], [${element('peer').value}]]`, true));
  for (const button of element('actions').children) {
    press(button, () => addFault(`${button.dataset.key} = ${victim()}`, !('moment' in button.dataset)));
  }
  press(element('send'), () => {
    const sql = element('sql').value;
    alter({ do: 'send', at_ns: now(), node: victim(), sql }, `sent at ${clock(cursor.t, 3)} s; its answer comes as the run plays`);
  });
  element('console').addEventListener('submit', (event) => {
    event.preventDefault();
    peek();
  });
  // Without that listener, the browser would submit the form itself, and leave the page.
  document.getElementById('peek')?.removeAttribute('disabled');
  // Another tab may have changed the run meanwhile. Then this one cannot save or change it.
  window.addEventListener('focus', async () => {
    const response = await fetch(`live.json?version=${run.live.version}`).catch(() => null);
    if (response && !response.ok) say(await response.text(), true);
  });
  window.addEventListener('pagehide', keepState);
  // After a click, the space bar must pause the run, and not press that button again.
  element('live').addEventListener('click', (event) => {
    if (event.detail > 0 && event.target instanceof HTMLButtonElement) event.target.blur();
  });
  element('speed').addEventListener('change', () => travel(cursor.t));
  document.addEventListener('keydown', (event) => {
    if (event.key !== ' ' || /^(INPUT|SELECT|BUTTON)$/.test(/** @type {Element} */ (event.target).tagName)) return;
    event.preventDefault();
    setPlaying(!kept.playing);
  });
}

/**
 * An error is told with the faults that its statement has met, because the seed has faults of its own.
 * @param {FilmedEvent} answer
 * @returns {void}
 */
function tellAnswer({ at_ns: at, since_ns: since, outcome, text }) {
  const met = faults.filter((fault) => fault.kind !== 'statement' && fault.at <= at && fault.until >= (since ?? at));
  const causes = outcome === 'ok' ? [] : met.map((fault) => `meanwhile, from ${clock(fault.at, 3)} s: ${fault.text}`);
  say([`${clock(at, 3)} s: ${text}`, ...causes].join('\n'), outcome !== 'ok');
}

/** How many answers to the visitor had come at the last frame. */
let answered = 0;

/**
 * Shows what depends on the cursor, however that has moved.
 * @returns {void}
 */
function followCursor() {
  curtain.style.left = `${Math.max(GUTTER, xOf(cursor.t) + 1)}px`;
  const isJudged = cursor.t >= verdictAt;
  element('head').hidden = !isJudged;
  document.body.classList.toggle('failed', isJudged && !run.passed);
  const checks = run.live.checks.map(([name]) => name).join(', ');
  const phase = cursor.t >= run.live.peace_ns ? 'the faults have ended' : `faults until ${clock(run.live.peace_ns, 1)} s`;
  write(element('checks'), isJudged ? run.verdict_line : `${phase} · nothing found so far${checks ? ` by ${checks}` : ''}`);
  classify(element('checks'), isJudged && !run.passed ? 'bad' : '');
  const count = upTo(answers, cursor.t, atNs);
  if (count > answered) tellAnswer(answers[count - 1]);
  answered = count;
}

let lastFrame = performance.now();

/**
 * @param {number} time
 * @returns {void}
 */
function frame(time) {
  // A hidden tab gets no frames, and must not skip ahead when it is shown again.
  const elapsedMs = Math.max(0, Math.min(200, time - lastFrame));
  lastFrame = time;
  if (kept.playing && !isWaiting) {
    const next = cursor.t + elapsedMs * 1e6 * Number(element('speed').value);
    const stop = cursor.t < verdictAt ? verdictAt : END;
    travel(Math.min(next, stop));
    if (next >= stop) setPlaying(false);
  }
  followCursor();
  requestAnimationFrame(frame);
}

for (const id of /** @type {Field[]} */ (['victim', 'peer'])) {
  element(id).append(...nodes.map((node) => new Option(`n${node}`, String(node))));
}
element('peer').value = String(nodes.at(-1));
for (const [id, value] of Object.entries(kept.fields)) element(/** @type {Field} */ (id)).value = value;
element('undo').disabled = !run.live.added.length;
element('save').setAttribute('href', `live.json?version=${run.live.version}`);
element('cut').disabled = nodes.length < 2;
over.before(curtain);
glides = false;
listenToVisitor();
setPlaying(kept.playing);
const lastAction = run.live.added.at(-1);
if (kept.said === NEW_ACTION) kept.said = lastAction ? told(lastAction) : '';
listActions();
say(kept.said || 'Pick a node and break it. Whatever you do happens at the cursor; drag the time line to rewind.');
travel(kept.t);
answered = upTo(answers, cursor.t, atNs);
requestAnimationFrame(frame);

// Each entry of the time line is a mark in a lane and a row of the table. A click on one shows the other.

/**
 * @typedef {{ type: string, until_us?: number, since_us?: number, client?: string, answer?: string, is_blamed?: boolean }} What
 * @typedef {{ at_us: number, node: number | null, text: string, what: What, row: HTMLElement, mark?: HTMLElement }} Entry
 */

/** @param {string} id */
const byId = (id) => /** @type {HTMLInputElement} */ (document.getElementById(id));
/**
 * @type {{ title: string, signature: string, replay: string, change: string | null, gaps: string[],
 *   finding: { message: string, evidence: string[] } | null,
 *   drawn: string[][], remarks: string[][], nodes: number, timeline: { entries: Entry[], end_us: number } }}
 */
const report = JSON.parse(byId('data').textContent);
const { entries } = report.timeline;
const endUs = Math.max(report.timeline.end_us, 1);
const names = Array.from({ length: report.nodes }, (_, node) => `n${node + 1}`);
const blamed = entries.filter((entry) => entry.what.is_blamed);
/** @param {string[]} types */
const ofType = (...types) => entries.filter((entry) => types.includes(entry.what.type));
/** @param {number} us */
const seconds = (us) => `${(us / 1e6).toFixed(6)} s`;
/** @type {Entry | null} */
let chosen = null;

/** @param {HTMLElement} parent @param {string} tag */
function add(parent, tag, textContent = '', className = '') {
  return parent.appendChild(Object.assign(document.createElement(tag), { textContent, className }));
}

/** @param {Entry} entry */
function classOf({ what }) {
  return what.is_blamed ? 'blamed' : (what.answer ?? what.type).toLowerCase();
}

/** @param {Entry} entry */
function sentence({ what, node, text }) {
  return what.type === 'operation' ? `${what.client}${node === null ? '' : ` at ${names[node]}`}: ${text}` : text;
}

function drawHeader() {
  byId('title').textContent = report.title;
  byId('signature').textContent = report.signature;
  byId('replay').textContent = report.replay;
  byId('signature').classList.toggle('passed', !report.finding && !report.change);
  const passed = report.gaps.length ? `Untested: ${report.gaps.join('; ')}.` : 'The promise held, and the cluster recovered.';
  byId('message').textContent = [report.change, report.finding?.message ?? passed].filter(Boolean).join(' ');
  byId('evidence').textContent = report.finding?.evidence.join('\n') ?? '';
  byId('drawn').textContent = report.drawn.map((row) => row.join(': ')).join('\n');
  byId('remarks').textContent = report.remarks.map(([label, text]) => `No ${label}: ${text}.`).join(' ');
}

/** @param {string} label */
function addLane(label) {
  const lane = add(byId('lanes'), 'div', '', 'lane');
  add(lane, 'b', label);
  return add(lane, 'div', '', 'track');
}

/** @param {HTMLElement} element @param {number} fromUs @param {number} untilUs */
function place(element, fromUs, untilUs) {
  element.style.left = `${(100 * fromUs) / endUs}%`;
  element.style.width = `${(100 * (untilUs - fromUs)) / endUs}%`;
}

// Only what lasts until a later time has room for its text.
/** @param {HTMLElement} track @param {Entry} entry */
function addMark(track, entry, untilUs = entry.what.until_us) {
  entry.mark = add(track, 'i', untilUs ? entry.text : '', classOf(entry));
  entry.mark.title = `${seconds(entry.at_us)}  ${sentence(entry)}`;
  entry.mark.onclick = () => choose(entry, 'center');
  place(entry.mark, entry.what.since_us ?? entry.at_us, untilUs ?? entry.at_us);
}

// Faults that overlap get lanes of their own.
/** @param {number | null} node @param {string} label */
function drawFaults(node, label) {
  /** @type {{ track: HTMLElement, untilUs: number }[]} */
  const lanes = [];
  for (const fault of ofType('fault').filter((entry) => entry.node === node)) {
    let lane = lanes.find((other) => other.untilUs < fault.at_us);
    if (!lane) {
      lane = { track: addLane(lanes.length ? '' : label), untilUs: 0 };
      lanes.push(lane);
    }
    addMark(lane.track, fault);
    lane.untilUs = fault.what.until_us ?? endUs;
  }
}

function drawLanes() {
  addLane('time').id = 'axis';
  const phases = addLane('');
  ofType('phase').forEach((entry, index, all) => addMark(phases, entry, all[index + 1]?.at_us ?? endUs));
  drawFaults(null, 'network');
  names.forEach((name, node) => {
    const track = addLane(name);
    for (const entry of ofType('log', 'event', 'exit')) if (entry.node === node) addMark(track, entry);
    drawFaults(node, '');
  });
  const clients = [...new Set(ofType('operation').map((entry) => entry.what.client ?? ''))];
  clients.sort((a, b) => a.localeCompare(b, 'en', { numeric: true }));
  for (const client of clients) {
    const track = addLane(`client ${client}`);
    for (const entry of entries) if (entry.what.client === client) addMark(track, entry);
  }
}

function zoom() {
  const factor = 2 ** Number(byId('zoom').value);
  byId('lanes').style.width = `${100 * factor}%`;
  const leastUs = Math.max(endUs / factor / 14, 1);
  const powerUs = 10 ** Math.floor(Math.log10(leastUs));
  const stepUs = [powerUs, 2 * powerUs, 5 * powerUs].find((us) => us >= leastUs) ?? 10 * powerUs;
  byId('axis').replaceChildren();
  for (let us = 0; us < endUs; us += stepUs) place(add(byId('axis'), 'span', `${us / 1e6} s`), us, Math.min(us + stepUs, endUs));
  chosen?.mark?.scrollIntoView({ block: 'nearest', inline: 'center' });
}

function drawRows() {
  for (const name of ['virtual time', 'clients and network', ...names]) add(byId('columns'), 'th', name);
  for (const entry of entries) {
    entry.row = add(byId('rows'), 'tr');
    entry.row.onclick = () => choose(entry, 'nearest');
    add(entry.row, 'td', seconds(entry.at_us));
    const own = entry.what.type === 'operation' ? null : entry.node;
    for (const column of [null, ...names.keys()]) {
      if (column === own) add(entry.row, 'td', sentence(entry), classOf(entry));
      else add(entry.row, 'td');
    }
  }
}

function filter() {
  const query = byId('query').value.toLowerCase();
  /** @type {Record<string, boolean>} */
  const isOff = { log: !byId('logs').checked, operation: !byId('operations').checked };
  for (const entry of entries) {
    const isLeftOut = isOff[entry.what.type] && !entry.what.is_blamed;
    entry.row.hidden = isLeftOut || !sentence(entry).toLowerCase().includes(query);
  }
  chosen?.row.scrollIntoView({ block: 'center' });
}

/** @param {Entry} entry @param {ScrollLogicalPosition} block */
function choose(entry, block) {
  for (const element of [chosen?.row, chosen?.mark]) element?.classList.remove('chosen');
  chosen = entry;
  for (const element of [entry.row, entry.mark]) element?.classList.add('chosen');
  entry.row.hidden = false;
  entry.row.scrollIntoView({ block });
  entry.mark?.scrollIntoView({ block: 'nearest', inline: 'nearest' });
}

// A broken rule of a scenario file comes with a table of its transactions, which is shown first.
function offerSideBySide() {
  const table = document.getElementById('side-by-side');
  if (!table) return;
  byId('main').append(table);
  byId('columns-choice').hidden = false;
  const show = () => {
    table.hidden = !byId('sides').checked;
    byId('all').hidden = byId('sides').checked;
  };
  byId('sides').oninput = show;
  show();
}

drawHeader();
drawLanes();
drawRows();
offerSideBySide();
zoom();
byId('zoom').oninput = zoom;
for (const id of ['query', 'logs', 'operations']) byId(id).oninput = filter;
byId('blame').disabled = blamed.length === 0;
byId('blame').onclick = () => choose(blamed[(blamed.findIndex((entry) => entry === chosen) + 1) % blamed.length], 'center');
if (report.finding && entries.length) choose(blamed[0] ?? entries[entries.length - 1], 'center');

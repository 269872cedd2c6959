// The report, and everything that can be derived from it. Nothing here draws.

const run = JSON.parse(document.getElementById('data').textContent);

// Some events are recorded late, such as a message when its fate is known. So they must be sorted.
const events = run.events.sort((a, b) => a.at_ns - b.at_ns || a.n - b.n);
const operations = run.operations.sort((a, b) => a.invoke_ns - b.invoke_ns || a.id - b.id);
const nodes = Array.from({ length: run.nodes }, (_, i) => i + 1);

/** Returns how many items of a sorted list have a key of at most `x`. */
function upTo(list, x, key) {
  let low = 0;
  let high = list.length;
  while (low < high) {
    const middle = (low + high) >> 1;
    if (key(list[middle]) <= x) low = middle + 1;
    else high = middle;
  }
  return low;
}

const atNs = (event) => event.at_ns;

/** The end of the run. No bar is longer. */
const END = [events, operations].reduce(
  (end, list) => list.reduce((e, x) => Math.max(e, x.at_ns ?? x.complete_ns ?? x.invoke_ns), end),
  Math.max(run.end_ns, run.found_ns, 1),
);

/** Whether the nodes have roles and logs. A single machine, or a program of the user, only runs or is down. */
const hasRoles = events.some((event) => event.what === 'role');

/** Returns the fields of a node's state that an event changes, or null if it changes none. */
function change(event) {
  switch (event.what) {
    case 'starts':
      return { up: true, paused: false, role: hasRoles ? 'starting' : 'running', life: event.life };
    case 'stops':
      return { up: false, paused: false, role: 'down' };
    case 'role':
      return { role: event.role, term: event.term };
    case 'log':
      return { last: event.last, commit: event.commit, applied: event.applied, term: event.term };
    case 'pauses':
      return { paused: true };
    case 'resumes':
      return { paused: false };
    default:
      return null;
  }
}

/** The states of each node, in order. A state is valid from event `i` on, and the first one before all events. */
const states = [
  null,
  ...nodes.map((node) => {
    let state = {
      i: -1,
      at: 0,
      up: false,
      paused: false,
      role: 'down',
      term: 0,
      last: 0,
      commit: 0,
      applied: 0,
      life: 0,
    };
    const list = [state];
    events.forEach((event, i) => {
      const changed = event.node === node && change(event);
      if (!changed) return;
      state = { ...state, ...changed, i, at: event.at_ns };
      list.push(state);
    });
    return list;
  }),
];

/** Returns the state of a node after event `i`. */
function stateAt(node, i) {
  return states[node][upTo(states[node], i, (state) => state.i) - 1];
}

/** For each node, the periods in which its role, term, life and pause do not change. */
const stretches = [
  null,
  ...nodes.map((node) => {
    const list = [];
    for (const { at, up, paused, role, term, life } of states[node]) {
      const open = list.at(-1);
      if (
        open &&
        open.up === up &&
        open.paused === paused &&
        open.role === role &&
        open.term === term &&
        open.life === life
      )
        continue;
      if (open) open.end = at;
      list.push({ at, end: END, up, paused, role, term, life });
    }
    // States without a duration would be invisible.
    return list.filter(({ at, end }) => end > at);
  }),
];

/** The highest commit index of all nodes over time. It shows how far a node is behind. */
const frontier = (() => {
  const list = [{ at: 0, commit: 0 }];
  for (const event of events) {
    if (event.what === 'log' && event.commit > list.at(-1).commit) list.push({ at: event.at_ns, commit: event.commit });
  }
  return list;
})();

/** The faults. Those that last get the first row that is free. */
const faults = (() => {
  const ends = [];
  return events.flatMap((event, i) => {
    if (event.what !== 'fault') return [];
    const until = Math.max(event.at_ns, event.until_ns ?? event.at_ns);
    const fault = {
      i,
      event,
      at: event.at_ns,
      until,
      kind: event.kind,
      text: event.text,
      nodes: event.nodes,
      cut: event.cut,
      row: -1,
    };
    if (until > fault.at) {
      const free = ends.findIndex((end) => end <= fault.at);
      // There are at most six rows. The panel also lists faults that share the last one.
      fault.row = free >= 0 ? free : Math.min(ends.length, 5);
      ends[fault.row] = Math.max(until, ends[fault.row] ?? 0);
    }
    return [fault];
  });
})();
const faultRows = faults.reduce((rows, fault) => Math.max(rows, fault.row + 1), 0);

/** Returns the faults that are active at time `t`, after event `i`. */
const faultsAt = (t, i) => faults.filter((f) => f.i <= i && (f.until > t || f.at === t));

/** Joins the two directions of each link that a fault cuts. `both` tells whether both are cut. */
function cutPairs(cut) {
  const pairs = new Map();
  for (const [from, to] of cut) {
    const back = pairs.get(`${to} ${from}`);
    if (back) back.both = true;
    else if (!pairs.has(`${from} ${to}`)) pairs.set(`${from} ${to}`, { from, to, both: false });
  }
  return [...pairs.values()];
}
for (const fault of faults) fault.pairs = cutPairs(fault.cut);

/** The messages, numbered in order. `longest` is the longest time from sending to arrival. */
const messages = events.filter((event) => event.what === 'message').map((event, order) => ({ order, ...event }));
const longest = messages.reduce((most, m) => Math.max(most, (m.arrives_ns ?? m.at_ns) - m.at_ns), 0);
const kinds = [...new Set(messages.map((m) => m.kind))].sort();

/** Returns the messages that were sent before `end` and could still be on their way after `start`. */
function messagesBetween(start, end) {
  return messages.slice(upTo(messages, start - longest - 1, atNs), upTo(messages, end, atNs));
}

/** The operations of each client in order. `next` is the time at which its next one begins. */
const lanes = new Map(run.clients.map((client) => [client, []]));
for (const operation of operations) {
  if (!lanes.has(operation.client)) lanes.set(operation.client, []);
  const lane = lanes.get(operation.client);
  if (lane.length > 0) lane.at(-1).next = operation.invoke_ns;
  operation.next = END;
  lane.push(operation);
}
const clients = [...lanes.keys()];

/** Returns the end of an operation's bar. Without an answer, it is the beginning of the client's next operation. */
const closes = (operation) => operation.complete_ns ?? Math.max(operation.next, operation.invoke_ns);
const longestOperation = operations.reduce((most, o) => Math.max(most, closes(o) - o.invoke_ns), 0);

/** The operations to blame, in order of time. */
const blamed = operations.filter((operation) => operation.blamed);
const byId = new Map(operations.map((operation) => [operation.id, operation]));

/** Returns the operations that wait for their answer at time `t`. */
function operationsAt(t) {
  const from = upTo(operations, t - longestOperation - 1, (o) => o.invoke_ns);
  const to = upTo(operations, t, (o) => o.invoke_ns);
  return operations.slice(from, to).filter((o) => closes(o) > t || o.invoke_ns === t);
}

/** Returns the index of the event with number `n`, or of the last one before it. */
function eventIndex(n) {
  return events.findLastIndex((event) => event.n <= n);
}

/** Whether an event is neither a message nor a usual change of the log. Shift and an arrow key stop only at these. */
const notable = (event) => !['message', 'log', 'entry'].includes(event.what) && (event.what !== 'applies' || event.wrong);

/** For each log index, the entries that were stored there and the results of applying them, in order of time. */
const entries = (() => {
  const list = new Map();
  const at = (index) => {
    if (!list.has(index)) list.set(index, { stored: [], rulings: [] });
    return list.get(index);
  };
  events.forEach((event, i) => {
    if (event.what === 'entry') at(event.index).stored.push({ i, event });
    if (event.what === 'applies') at(event.index).rulings.push({ i, event });
  });
  return list;
})();
const indexes = [...entries.keys()].sort((a, b) => a - b);

/** Returns the last `count` log entries after event `i` with their results, the newest first. A new leader can replace
 * the entry at an index, so the result must belong to the present entry. */
function entriesAt(i, count) {
  const known = (list) => upTo(list, i, (item) => item.i);
  // An entry can be filmed before the change of the log that contains it.
  const last = nodes.reduce((most, node) => Math.max(most, stateAt(node, i).last), events[i]?.index ?? 0);
  const found = [];
  for (let k = upTo(indexes, last, (index) => index) - 1; k >= 0 && found.length < count; k -= 1) {
    const { stored, rulings } = entries.get(indexes[k]);
    const entry = stored[known(stored) - 1];
    const ruled = rulings.slice(0, known(rulings)).filter(({ event }) => !entry || entry.event.text.startsWith(event.entry));
    if (!entry && !ruled.length) continue;
    const wrong = ruled.find(({ event }) => event.wrong);
    const applied = [...new Set(ruled.map(({ event }) => event.node))].sort();
    found.push({ index: indexes[k], entry, ruling: wrong ?? ruled[0], applied });
  }
  return found;
}

/** Describes an event without its time. */
function describe(event) {
  const node = event.node ? `n${event.node}` : 'cluster';
  switch (event.what) {
    case 'message': {
      const term = event.term === null ? '' : ` (term ${event.term})`;
      const fate = event.fate === 'delivered' ? '' : `, ${event.fate}`;
      return `${event.from} → ${event.to} ${event.kind}${term}${event.text ? `: ${event.text}` : ''}${fate}`;
    }
    case 'starts':
      return `${node} starts${event.life > 1 ? `, life ${event.life}` : ''}`;
    case 'stops':
      return `${node} stops: ${event.why}`;
    case 'role':
      return `${node} is ${event.role} in term ${event.term}`;
    case 'log':
      return `${node} log: last ${event.last}, commit ${event.commit}, applied ${event.applied}`;
    case 'entry':
      return `${node} is the first with entry ${event.index}: ${event.text}`;
    case 'applies':
      return `${node} applies entry ${event.index}, ${event.entry}: ${event.ruling}`;
    case 'pauses':
      return `${node} is paused`;
    case 'resumes':
      return `${node} resumes`;
    case 'peace':
      return 'the faults have stopped';
    case 'unrest':
      return 'the faults begin';
    case 'request':
    case 'answer':
      return `c${event.client} ${event.text}`;
    case 'fault':
      return `${event.kind}${event.text ? `: ${event.text}` : ''}`;
    case 'disk':
      return `${node} disk: ${event.text}`;
    case 'probe':
      return `${node} probe: ${event.name}${event.count > 1 ? `, time ${event.count}` : ''}`;
    case 'mistake':
      return `${node} ${event.text}`;
    case 'violation':
      return `violation: ${event.text}`;
    default:
      return `${event.node ? `${node}: ` : ''}${event.text}`;
  }
}

/** Returns the short name of an operation, like `T12`. */
const nameOf = (operation) => operation.label ?? `T${operation.id}`;

/** Returns the name of an operation, which is the same everywhere on the page. */
const called = (operation) => `${nameOf(operation)} c${operation.client} ${operation.name}`;

/** Whether a text names an operation. */
const mentions = (text, id) => new RegExp(`(^|[^\\p{L}\\p{N}])T${id}(?!\\d)`, 'u').test(text);

/** Describes the log positions at which an operation read and wrote. */
function positions({ snapshot, commit }) {
  const parts = [];
  if (snapshot !== null) parts.push(`read at ${snapshot}`);
  if (commit !== null) parts.push(`wrote at ${commit}`);
  return parts.join(', ');
}

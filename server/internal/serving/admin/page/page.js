// The page requests /overview once a second, /keys for searches, and /history. No request stays
// open: a browser has at most six connections to a server, for all of its tabs.
//
// Clients choose keys and names, so both enter the page as text nodes only. The page's
// Content-Security-Policy forbids anything else.

const $ = (id) => document.getElementById(id);

// ---- Text

const set = (node, text) => { if (node.textContent !== text) node.textContent = text; };

function element(name, className, ...children) {
  const e = document.createElement(name);
  if (className) e.className = className;
  e.append(...children);
  return e;
}

// Characters that are invisible or change the order of others.
const invisible = /[\p{C}\p{Zl}\p{Zp}\u115f\u1160\u3164\uffa0]|(?! )\p{Zs}/u;

// shown returns untrusted text as nodes, with invisible characters written out.
function shown(text) {
  const nodes = [];
  let plain = '';
  for (const c of text) {
    if (!invisible.test(c)) { plain += c; continue; }
    if (plain) nodes.push(plain);
    plain = '';
    nodes.push(element('span', 'escape', 'U+' + c.codePointAt(0).toString(16).toUpperCase().padStart(4, '0')));
  }
  if (plain) nodes.push(plain);
  return nodes;
}

const bytesOf = (hex) => hex.length / 2;

// keyNodes returns a key as nodes, with a mark if it is not UTF-8.
function keyNodes(k) {
  if (k.key_hex === undefined) return shown(k.key ?? '');
  const mark = element('span', 'hexmark', 'hex');
  mark.title = `${count(bytesOf(k.key_hex), 'byte that is', 'bytes that are')} not UTF-8`;
  return [mark, k.key_hex];
}

const idOf = (k) => k.key_hex === undefined ? 'text ' + k.key : 'hex ' + k.key_hex;

const number = (n) => n.toLocaleString('en');
const count = (n, one, many) => `${number(n)} ${n === 1 ? one : many}`;

// duration formats seconds with at most two units.
function duration(s) {
  if (s < 0) return '0 s';
  if (s < 10) return `${Math.floor(s * 10) / 10} s`;
  s = Math.floor(s);
  if (s < 60) return `${s} s`;
  if (s < 3600) return `${Math.floor(s / 60)} min ${s % 60} s`;
  if (s < 86400) return `${Math.floor(s / 3600)} h ${Math.floor(s % 3600 / 60)} min`;
  return `${Math.floor(s / 86400)} d ${Math.floor(s % 86400 / 3600)} h`;
}

const seconds = (from, to) => (Date.parse(to) - Date.parse(from)) / 1000;

// ---- The feed

// fresh: no data has arrived since the connection was lost.
let fresh = true;
// state is connecting, live, stale, lost, paused or auth.
let state = 'connecting';
let secret = '';
let last = null;      // the latest overview
let lastAt = 0;       // when it arrived, by performance.now()
let paused = false;
let failures = 0;
let retryAt = 0;      // time of the next attempt; 0: one is running
let problem = '';     // why the connection was lost
let wake = null;      // ends the wait for the next request

const askEvery = 1_000;
const staleAfter = 4_000;
const silentAfter = 15_000; // then the connection counts as lost
const firstRetry = 500, lastRetry = 10_000;

// The secret has a header of its own: behind a proxy with a password, the browser sends
// that in Authorization. Header values are bytes, so the secret is encoded as UTF-8.
const headers = () => secret ? { 'Stile-Secret': String.fromCharCode(...new TextEncoder().encode(secret)) } : {};

// With ?node=active, the node that serves the page forwards its requests to the active node.
const showsActive = () => new URLSearchParams(location.search).get('node') === 'active';

// The page is not loaded again, which would forget the secret.
$('other-view').onclick = (event) => {
  event.preventDefault();
  window.history.replaceState(null, '', showsActive() ? '?' : '?node=active');
  wake?.();
};

// Refused is an error response.
class Refused extends Error {
  constructor(status, code, message, wait) {
    super(message);
    this.status = status;
    this.code = code; // '' if the response is not from a node
    this.wait = wait; // seconds
  }
}

async function ask(path, signal) {
  // fetch refuses URLs with a password, which the address of the page may have for a proxy.
  const url = new URL(path, location.origin + location.pathname);
  const node = showsActive() ? { 'Stile-Node': 'active' } : {};
  // With Prefer, a node with a large table answers from its last scan instead of waiting for the next.
  const response = await fetch(url, { headers: { ...headers(), ...node, Prefer: 'wait=0' }, cache: 'no-store', redirect: 'manual', signal });
  if (response.ok) return response;
  let code = '', message = `the node responded with ${response.status}`;
  try {
    const body = await response.json();
    code = body.error ?? '';
    message = body.message || message;
  } catch { /* not from a node */ }
  // Nodes never redirect.
  if (!code && (response.status === 401 || response.type === 'opaqueredirect')) message = 'a proxy in front of the node needs a login: reload this page';
  throw new Refused(response.status, code, message, Number(response.headers.get('Retry-After')) || 0);
}

// sleep waits until the time is over or wake is called.
async function sleep(ms) {
  await new Promise((resolve) => {
    wake = resolve;
    setTimeout(resolve, ms);
  });
  wake = null;
}

// follow polls until a request fails. It always ends with an exception.
async function follow() {
  fresh = true;
  for (;;) {
    receive(await (await ask('overview', AbortSignal.timeout(silentAfter))).json());
    await sleep(askEvery);
  }
}

function receive(event) {
  const before = last;
  last = event;
  if (!fresh && before.started === event.started) notePeers(before, event);
  fresh = false;
  lastAt = performance.now();
  failures = 0;
  note(before, event);
  if (state === 'lost') announce('Connected again.');
  if (state === 'auth') $('secret').value = '';
  enter(paused ? 'paused' : 'live');
  if (!paused) draw();
}

async function run() {
  for (;;) {
    retryAt = 0;
    age();
    try {
      await follow();
    } catch (error) {
      if (error instanceof Refused && error.code === 'unauthorized') {
        await login(secret ? error.message : '');
        continue;
      }
      problem = error instanceof Refused ? error.message : error.name === 'TimeoutError' ? `no answer for ${duration(silentAfter / 1000)}` :
        error instanceof TypeError ? 'the node is unreachable' : error.message;
      if (state !== 'lost') announce('The connection to the node is lost.');
      enter('lost');
      const back = Math.min(lastRetry, firstRetry * 2 ** failures++) * (0.75 + Math.random() / 4);
      const wait = Math.max(back, (error.wait ?? 0) * 1000);
      retryAt = performance.now() + wait;
      await sleep(wait);
    }
  }
}

// login waits until the user has entered a secret.
function login(complaint) {
  enter('auth');
  set($('auth-error'), complaint ? complaint[0].toUpperCase() + complaint.slice(1) + '.' : '');
  $('secret').focus();
  $('secret').select();
  return new Promise((resolve) => {
    $('auth').onsubmit = (e) => {
      e.preventDefault();
      secret = $('secret').value.trim();
      if (secret) resolve();
    };
  });
}

$('retry').onclick = () => wake?.();
addEventListener('online', () => wake?.());
document.addEventListener('visibilitychange', () => { if (!document.hidden) wake?.(); });

$('pause').onclick = () => {
  paused = !paused;
  $('pause').setAttribute('aria-pressed', String(paused));
  if (state === 'live' || state === 'stale' || state === 'paused') enter(paused ? 'paused' : 'live');
  if (!paused && last) draw();
};

function enter(next) {
  if (state === next) return;
  state = next;
  document.body.dataset.state = next;
  $('lost').hidden = next !== 'lost';
  $('auth').hidden = next !== 'auth';
  $('main').hidden = next === 'auth' || !last;
  age();
  title();
  drawHead();
}

// announce makes screen readers read a text.
function announce(text) { set($('announce'), text); }

// age shows how old the data is.
let drawnAt = 0; // when the data on the page arrived
function age() {
  const now = performance.now();
  if (state === 'live' && now - lastAt > staleAfter) return enter('stale');
  const old = duration(Math.floor((now - drawnAt) / 1000));
  const text = {
    connecting: 'Connecting',
    live: now - lastAt < 2000 ? 'Live, data under 2 s old' : `Live, data ${old} old`,
    stale: `No new data for ${old}`,
    paused: `Paused, data ${old} old`,
    lost: last ? `Lost, data ${old} old` : 'Not connected',
    auth: 'Secret needed',
  }[state];
  set($('feed-text'), text);
  if (state === 'lost') {
    const next = retryAt ? `Next attempt in ${duration(Math.max(1, Math.ceil((retryAt - now) / 1000)))}.` : 'Connecting now.';
    const seen = last ? ` The data is ${old} old.` : '';
    set($('lost-text'), `Connection lost: ${problem}.${seen} ${next}`);
  }
}
setInterval(age, 500);

function title() {
  const at = last ? last.node : location.host;
  const role = state === 'lost' ? 'lost' : last ? last.role : state;
  document.title = `${role} · ${at} · Stile`;
}

// ---- Rates

// Each bucket is a second of the node's clock. Counters are interpolated between two
// overviews; marks has their value at each full second.
const buckets = 120;
const charts = [
  { name: 'Grants', of: (c) => (c.grants.immediate ?? 0) + (c.grants.queued ?? 0) },
  { name: 'Grants after a wait', of: (c) => c.grants.queued ?? 0 },
  { name: 'Expired leases', of: (c) => c.grants_ended.expired ?? 0 },
];

for (const chart of charts) {
  chart.marks = new Map(); // full second -> the counter
  const svg = (name) => document.createElementNS('http://www.w3.org/2000/svg', name);
  chart.svg = svg('svg');
  chart.svg.setAttribute('viewBox', `0 0 ${buckets} 100`);
  chart.svg.setAttribute('preserveAspectRatio', 'none');
  chart.svg.setAttribute('role', 'img');
  chart.path = svg('path');
  chart.svg.append(chart.path);
  chart.now = element('b', '', '0');
  chart.most = element('span');
  $('rates').append(element('figure', '', element('figcaption', '', chart.name, chart.now), chart.svg,
    element('div', 'axis', element('span', '', '2 min ago'), chart.most, element('span', '', 'now'))));
}

// note adds the counts between two overviews. After a gap or a restart of the node the
// times are unknown, so the charts start again with the current second.
function note(before, event) {
  const from = before && Date.parse(before.time) / 1000, to = Date.parse(event.time) / 1000;
  for (const chart of charts) {
    const had = before && chart.of(before.counts), has = chart.of(event.counts);
    if (has < had || to < from || before?.node !== event.node) chart.marks.clear();
    if (chart.marks.size && to - from < 10) {
      for (let s = Math.floor(from) + 1; s <= to; s++) chart.marks.set(s, Math.round(had + (has - had) * (s - from) / (to - from)));
    } else {
      chart.marks.set(Math.floor(to), has);
    }
    for (const s of chart.marks.keys()) if (s < to - buckets - 2) chart.marks.delete(s);
  }
}

// inSecond returns the count in the second that began at s; 0 if it is unknown.
function inSecond(chart, s) {
  const at = chart.marks.get(s), end = chart.marks.get(s + 1);
  return at === undefined || end === undefined ? 0 : end - at;
}

function drawRates(event) {
  const end = Math.floor(Date.parse(event.time) / 1000); // this second is incomplete
  const first = Math.min(...charts[0].marks.keys());
  const known = end - first < buckets ? `for the last ${duration(Math.max(end - first, 0))}` : 'for the last two minutes';
  for (const chart of charts) {
    const rates = Array.from({ length: buckets }, (_, i) => inSecond(chart, end - buckets + i));
    const most = Math.max(...rates), sum = rates.reduce((a, b) => a + b);
    const scale = 96 / Math.max(most, 1);
    let d = '';
    rates.forEach((n, i) => {
      if (n > 0) {
        const h = Math.max(2, n * scale).toFixed(2);
        d += `M${i + 0.1} 100v-${h}h0.8v${h}z`;
      }
    });
    chart.path.setAttribute('d', d);
    const now = number(rates[buckets - 1]);
    set(chart.now, now);
    set(chart.most, `maximum ${number(most)}, total ${number(sum)}`);
    chart.svg.setAttribute('aria-label', `${chart.name} per second: ${now} now, maximum ${number(most)}, total ${number(sum)} ${known}`);
  }
  set($('rates-note'), event.role === 'active' ? `at this node, ${known}` : `at this node, which grants no locks as ${event.role}`);
}

// ---- Drawing

let due = false;
function draw() {
  title(); // visible in background tabs, which draw nothing
  if (due) return;
  due = true;
  requestAnimationFrame(() => {
    due = false;
    if (!last || paused || state === 'auth') return; // the pause may have begun since the call
    drawnAt = lastAt;
    $('main').hidden = false;
    set($('node'), last.node);
    set($('held'), number(last.held));
    set($('held-name'), last.held === 1 ? 'key held' : 'keys held');
    set($('waiting'), number(last.waiting));
    set($('connections'), number(last.connections));
    const connections = last.connections === 1 ? 'connection' : 'connections';
    set($('connections-name'), last.role === 'active' ? connections : `${connections} to this node`);
    drawActive(last);
    drawNodes(last);
    drawAccount(last);
    drawRates(last);
    drawKeys(last);
    drawHistory();
    refreshHistory(false);
    drawChanges(last);
    age();
  });
}

const rows = new WeakMap(); // list -> its children by the id of the item

// lists updates the children of a list. An item keeps its element, so that it keeps the
// focus and stays unfolded.
function lists(parent, items, id, make, update) {
  const old = rows.get(parent) ?? new Map();
  const now = new Map();
  const focused = parent.contains(document.activeElement) ? document.activeElement : null;
  for (const item of items) {
    const key = id(item);
    if (!now.has(key)) now.set(key, old.get(key) ?? make(item));
  }
  for (const [key, child] of old) if (!now.has(key)) child.remove();
  let at = parent.firstElementChild;
  for (const child of now.values()) {
    if (child === at) { at = at.nextElementSibling; continue; }
    if (child.isConnected && parent.moveBefore) parent.moveBefore(child, at);
    else parent.insertBefore(child, at);
  }
  for (const item of items) update(now.get(id(item)), item);
  rows.set(parent, now);
  if (focused?.isConnected && document.activeElement !== focused) focused.focus({ preventScroll: true });
}

const epochOf = (text) => text === undefined ? '' : text.split('.')[0];
const reasons = {
  freeze: 'Requests are on hold for a moment, because of a pause, a handoff or another active node.',
  refuse: 'It refuses requests.',
  ending: 'It is shutting down.',
};

const reachesActive = (c) => c.peers.some((p) => p.id === c.active && p.reachable);

let headline = '', announced = '';
function drawHead() {
  set($('active-head'), state === 'lost' ? headline.replace(/ is active$/, ' was active') : headline);
}

function drawActive(e) {
  const c = e.cluster;
  let head, why;
  const because = (text) => text ? `Reason: ${text}.` : '';
  if (c.role === 'active') {
    head = `Node ${c.id}, ${e.node}, is active`;
    why = because(c.reason);
    if (c.mode !== 'serve') why += ' ' + (reasons[c.mode] ?? '');
    if (c.handoff) why += ` It is handing the role off: ${c.handoff}.`;
  } else if (c.active >= 0) {
    const a = c.peers.find((p) => p.id === c.active);
    head = `Node ${c.active}${a ? ', ' + a.addr + ',' : ''} is active`;
    why = `This is node ${c.id}, a ${c.role}. It redirects clients to node ${c.active}.`;
    if (!c.complete && reachesActive(c)) why += ' It has no complete copy of the lock table yet.';
  } else {
    head = 'No active node is known';
    why = `This is node ${c.id}, ${c.role}: ${c.reason}. Requests are on hold for a moment, then refused.`;
  }
  if (e.stopping) why += ' It is shutting down.';
  lists($('problems'), e.problems, (p) => p, (p) => element('li', '', ...shown(p)), () => {});
  $('problems').hidden = !e.problems.length;
  headline = head;
  drawHead();
  set($('active-reason'), why);
  const link = $('other-view');
  set(link, showsActive() ? 'Show the node that serves this page' : 'Show the active node');
  link.href = showsActive() ? '?' : '?node=active';
  link.parentElement.hidden = !showsActive() && (c.role === 'active' || c.active < 0);
  // The node decides what a problem is. A node that is starting lists no peer yet, and an account gets only the number.
  const isWell = !e.problems.length && !e.hidden_problems && c.peers.every((p) => p.reachable);
  $('active').dataset.tone = isWell ? 'go' : 'wait';
  if (head !== announced) {
    if (announced) announce(head + '.');
    announced = head;
  }
}

// drawAccount says what the secret of an account leaves out.
function drawAccount(e) {
  $('account').hidden = !e.account;
  $('charts').hidden = Boolean(e.account);
  const hidden = e.hidden_problems ? ` The node has ${count(e.hidden_problems, 'problem', 'problems')}.` : '';
  set($('account'), e.account ? `Keys and numbers are those of account ${e.account}.${hidden} Rates and problems of the node need the read secret.` : '');
}

// lagOf says how far a node that is not active is behind.
function lagOf(e, n) {
  const c = e.cluster;
  if (n.self) {
    if (c.syncing) return 'receiving a snapshot';
    if (!reachesActive(c)) return 'unknown'; // a lag is a difference from the active node
    if (c.lag === undefined) return 'no complete copy yet';
    return c.lag === 0 ? 'none' : count(c.lag, 'record', 'records');
  }
  if (!n.reachable || c.active < 0) return 'unknown';
  if (c.role !== 'active') return 'see the active node’s page';
  if (n.lag === undefined) return 'no complete copy yet';
  if (n.lag === 0) return 'none';
  return count(n.lag, 'record', 'records') + (n.lag_s > 0 ? `, ${duration(n.lag_s)}` : '');
}

// briefRelease leaves only the commit of a version that Go has made of one, such as v0.0.0-20261201093000-0123456789ab.
const briefRelease = (release) => release.replace(/^v?\d.*[-.]\d{14}-(?=[0-9a-f]{12})/, '');

function nodesOf(e) {
  const c = e.cluster;
  const self = { ...c, self: true, addr: e.node, reachable: true, release: e.release, max_cluster_version: e.max_cluster_version };
  return [self, ...c.peers].sort((a, b) => a.rank - b.rank);
}

function drawNodes(e) {
  const c = e.cluster;
  set($('nodes-note'), `${c.peers.length ? 'as seen by this node, highest priority first; ' : ''}replication mode ${e.replication}; cluster version ${e.cluster_version}`);
  lists($('nodes'), nodesOf(e), (n) => n.id, () => {
    const li = element('li');
    li.parts = {
      name: element('span'), role: element('span'), marks: element('span', 'soft'), addr: element('p', 'addr mono'),
      release: element('dd', 'release'), epoch: element('dd'), lag: element('dd'), lagName: element('dt', '', 'Lag'),
      link: element('dd'), linkName: element('dt', '', 'Connection'),
      supports: element('dd'), supportsName: element('dt', '', 'Supports'),
    };
    const p = li.parts;
    li.append(element('h3', '', p.name, p.role, p.marks), p.addr, element('dl', '',
      element('dt', '', 'Epoch'), p.epoch, p.lagName, p.lag, p.linkName, p.link, p.supportsName, p.supports, element('dt', '', 'Release'), p.release));
    return li;
  }, (li, n) => {
    const p = li.parts;
    const role = n.reachable ? n.role : 'unreachable';
    li.dataset.role = n.reachable ? n.role : '';
    li.dataset.reachable = n.reachable ? 'yes' : 'no';
    set(p.name, `Node ${n.id}`);
    set(p.role, role);
    p.role.className = 'pill ' + (n.reachable ? n.role : 'unreachable');
    const marks = [];
    if (n.self) marks.push('this node');
    if (c.in_sync?.includes(n.id)) marks.push('in sync');
    set(p.marks, marks.join(', '));
    set(p.addr, n.addr);
    set(p.epoch, epochOf(n.epoch) || 'unknown');
    p.lag.hidden = p.lagName.hidden = role === 'active';
    set(p.lag, lagOf(e, n));
    set(p.release, briefRelease(n.release || 'unknown'));
    p.release.title = (n.release || 'unknown') + (n.max_cluster_version ? `, supports up to cluster version ${n.max_cluster_version}` : '');
    // That version matters only during an upgrade.
    p.supports.hidden = p.supportsName.hidden = !n.max_cluster_version || n.max_cluster_version === e.cluster_version;
    set(p.supports, `cluster version ${n.max_cluster_version}`);
    p.link.hidden = p.linkName.hidden = Boolean(n.self);
    const silent = n.silent_s === undefined ? 'no heartbeat yet' : `heartbeat ${duration(n.silent_s)} ago`;
    const fault = n.cause ? `${n.addr}: ${n.cause}` : n.problem;
    set(p.link, fault ? `${fault}${n.silent_s === undefined ? '' : '; ' + silent}` : silent);
  });
}

// ---- Keys

const narrow = matchMedia('(max-width: 30rem)');
const perPage = 50;
const refreshEvery = 2_000;
const unfoldEvery = 500;
let order = 'busiest';
let prefix = '', prefixIsHex = false;
let after = null;     // start of the page: {after} or {after_hex}
let listed = null;    // the latest response of /keys, with its query
let listing = null;   // AbortController of the running request
let listedAt = 0, listTook = 0;
let complaint = '';

// The overview has the top keys of all accounts together, so it may lack those of one.
const fromOverview = () => order !== 'key' && prefix === '' && !last?.account;

function keysQuery() {
  const q = new URLSearchParams({ limit: String(perPage), waiters: '10' });
  if (prefix) q.set(prefixIsHex ? 'prefix_hex' : 'prefix', prefix);
  if (order !== 'key') q.set('order', order);
  else for (const [name, value] of Object.entries(after ?? {})) q.set(name, value);
  return q.toString();
}

// hexProblem returns what is wrong with a prefix in hex.
function hexProblem() {
  if (!prefixIsHex) return '';
  if (/[^0-9a-f]/i.test(prefix)) return `“${prefix}” is not hexadecimal: with “hex” on, enter two digits, 0 to 9 or a to f, for each byte.`;
  return prefix.length % 2 ? 'A digit is missing: each byte needs two.' : '';
}

async function refresh(atOnce) {
  if (fromOverview() || state === 'auth') return;
  if (hexProblem()) {
    listing?.abort();
    listing = null;
    return;
  }
  // Ask a slow node less often, and one whose scan is under way with each overview.
  const pause = Math.max(listed?.answer.scan_pending ? 0 : refreshEvery, 10 * listTook);
  if (!atOnce && (listing || performance.now() - listedAt < pause)) return;
  listing?.abort();
  const mine = listing = new AbortController();
  const query = keysQuery();
  const start = performance.now();
  try {
    const answer = await (await ask('keys?' + query, AbortSignal.any([mine.signal, AbortSignal.timeout(30_000)]))).json();
    if (listing !== mine) return;
    listed = { query, answer };
    complaint = '';
  } catch (error) {
    if (listing !== mine) return;
    // A lost connection is shown elsewhere.
    complaint = error instanceof Refused ? error.message : '';
  }
  listing = null;
  listedAt = performance.now();
  listTook = listedAt - start;
  if (!paused || atOnce) { set($('filter-error'), complaint); if (last) drawList(last); }
}

function drawKeys(e) {
  drawList(e);
  refresh(false);
  for (const li of $('list').children) if (li.firstElementChild.open) unfold(li, false);
}

const clientText = (c) => c.client || c.addr;

// nameless explains why a holder has no name: it said no hello.
function nameless(e) { return e.role === 'active' ? 'unknown until it renews its lease' : 'see the active node’s page'; }

function drawList(e) {
  const own = !fromOverview();
  const current = own && listed?.query === keysQuery() ? listed.answer : null;
  const waited = new Set(e.busiest.map(idOf));
  const keys = own ? current?.keys ?? [] : order === 'longest' ? e.longest :
    [...e.busiest, ...e.longest.filter((k) => !waited.has(idOf(k)))].slice(0, Math.max(e.busiest.length, e.longest.length));
  lists($('list'), keys, idOf, makeKey, (li, k) => updateKey(li, k, e));
  const such = prefix ? ' with this prefix' : '';
  const scan = (own ? current : e) ?? {};
  let none = '';
  if (!keys.length) {
    if (own && !current) none = hexProblem() ? 'Correct the prefix to search.' : complaint ? 'No answer.' : 'Searching…';
    else if (scan.scan_pending) none = 'Searching…';
    else if (scan.scan_time && order !== 'busiest') none = `The last scan found no key${such} that is still held.`;
    else if (order === 'busiest' && e.held > 0) none = `No client waits for a key${such}. The other orders show keys without waiters.`;
    else none = `No key${such} is held.`;
  }
  set($('empty'), none);
  $('empty').hidden = !none;
  const what = { busiest: keys.some((k) => !k.waiting) ? 'longest queue first, then held longest' : 'longest queue first', longest: 'held longest first', key: 'in bytewise order' }[order];
  const copy = e.role === 'active' ? '' : ', from this node’s copy; the active node’s page knows more of the clients';
  const chosen = scan.scan_time ? `, chosen ${duration(Math.max(0, seconds(scan.scan_time, e.time)))} ago` : '';
  set($('keys-note'), `${what}${keys.length ? `: ${number(keys.length)} of ${number(Math.max(e.held, keys.length))}` : ''}${chosen}${copy}`);
  $('pages').hidden = order !== 'key' || !(after || current?.next !== undefined || current?.next_hex !== undefined);
  $('first').disabled = !after;
  $('next').disabled = current?.next === undefined && current?.next_hex === undefined;
}

function makeKey(k) {
  const li = element('li');
  const p = li.parts = {
    key: element('bdi', 'key', ...keyNodes(k)), count: element('span', 'count'), facts: element('span', 'facts'), line: element('span', 'line'),
    token: element('dd', 'mono'), holder: element('dd', 'mono'), since: element('dd'), until: element('dd'),
    owned: element('dt', '', 'Account'), account: element('dd', 'mono'),
    stuck: element('dt', '', 'If it is stuck'), remedies: element('dd'),
    breakCommand: element('p', 'mono command'), releaseCommand: element('p', 'mono command'),
    valued: element('dt', '', 'Value'), value: element('dd', 'mono'),
    sharing: element('dt', '', 'Shared with'), others: element('dd', 'mono'), queue: element('ol', 'queue'), rest: element('p', 'soft'),
  };
  p.remedies.append(p.breakCommand,
    element('p', 'soft', 'A break needs the admin secret. If the node has none, release the lock, but only if its holder is dead. A holder that still runs would work at the same time as the next holder.'),
    p.releaseCommand);
  p.line.setAttribute('aria-hidden', 'true'); // the list below has the same for screen readers
  p.queue.tabIndex = 0;
  p.queue.setAttribute('aria-label', 'Queue for this key');
  const full = element('bdi', 'key', ...keyNodes(k));
  const details = element('details', '', element('summary', '', p.key, p.count, p.facts, p.line),
    element('div', 'detail', full, element('dl', '',
      element('dt', '', 'Held by'), p.holder, p.owned, p.account, element('dt', '', 'Token'), p.token,
      element('dt', '', 'Since'), p.since, element('dt', '', 'Lease ends'), p.until, p.valued, p.value, p.sharing, p.others, p.stuck, p.remedies), p.queue, p.rest));
  details.addEventListener('toggle', () => { if (details.open) unfold(li, true); });
  li.append(details);
  li.of = k.key_hex === undefined ? { key: k.key } : { key_hex: k.key_hex };
  return li;
}

const clock = (t) => {
  const d = new Date(t);
  const day = d.toDateString() === new Date().toDateString() ? '' : d.toLocaleDateString() + ' ';
  return day + d.toLocaleTimeString([], { hour12: false });
};

function updateKey(li, k, e) {
  const p = li.parts;
  const name = clientText(k.holder);
  set(p.count, k.waiting ? `${number(k.waiting)} waiting` : 'no waiters');
  const left = seconds(e.time, k.until);
  const lease = left > 0 ? `lease ends in ${duration(left)}` : 'the lease has expired';
  const others = k.holders > 1 ? `, with ${count(k.holders - 1, 'other holder', 'other holders')}` : '';
  set(p.facts, `${k.record ? 'done, granted' : 'held for'} ${duration(seconds(k.since, e.time))}${k.record ? ' ago' : ''}, ${k.breaking ? 'broken softly, ' : ''}${lease}${others}`);
  const waiters = k.waiters ?? [];
  const picture = JSON.stringify([name, k.holder.gone, k.waiting, narrow.matches, waiters.map(clientText)]);
  if (p.picture !== picture) {
    p.picture = picture;
    const chip = (className, text, about) => {
      const c = element('bdi', 'chip client ' + className, ...shown(text));
      c.title = about;
      return c;
    };
    const seen = waiters.slice(0, narrow.matches ? 2 : 4);
    // Without any names, the number above is enough.
    p.line.hidden = !name && !seen.some(clientText);
    p.line.replaceChildren(name ? chip(k.holder.gone ? 'holder gone' : 'holder', name, k.holder.gone ? 'holds the lock, but is disconnected' : 'holds the lock') :
      element('span', 'chip rest', 'holder unknown'));
    if (k.waiting) p.line.append(element('span', 'gate'), ...seen.map((w, i) => chip('', clientText(w) || '…', `number ${i + 1} in the queue`)));
    if (k.waiting > seen.length) p.line.append(element('span', 'chip rest', seen.length ? `and ${number(k.waiting - seen.length)} more` : `${number(k.waiting)} waiting`));
  }
  if (li.firstElementChild.open && !li.whole) drawDetail(li, k, e);
}

// unfold requests the whole queue of a key, which is newer than the list.
async function unfold(li, atOnce) {
  const now = performance.now();
  if (li.asking || (!atOnce && now - (li.askedAt ?? 0) < unfoldEvery)) return;
  if (atOnce && !li.whole && last) {
    const known = [...last.busiest, ...last.longest, ...(listed?.answer.keys ?? [])].find((k) => idOf(k) === idOf(li.of));
    if (known) drawDetail(li, known, last);
  }
  li.asking = true;
  li.askedAt = now;
  try {
    const q = new URLSearchParams({ ...li.of, waiters: '200' });
    const answer = await (await ask('keys?' + q, AbortSignal.timeout(10_000))).json();
    li.whole = answer.keys[0];
    if (li.whole && last && (!paused || atOnce)) {
      updateKey(li, li.whole, last);
      drawDetail(li, li.whole, last);
    }
  } catch { /* a lost connection is shown elsewhere */ } finally {
    li.asking = false;
  }
}

// command is for the operator's shell, as this page changes nothing. A key that may not be what it looks like is left out.
function command(verb, k) {
  const key = /^[!-~]+$/.test(k.key ?? '') ? `'${k.key.replace(/['\\]/g, "'\\$&'")}'` : 'KEY';
  return `stile ${verb} --token ${k.token_text} -- ${key}`;
}

function drawDetail(li, k, e) {
  const p = li.parts;
  const replace = (node, children) => {
    const signature = children.map((c) => c.textContent ?? c).join('\n');
    if (node.signature !== signature) { node.signature = signature; node.replaceChildren(...children); }
  };
  const who = (c) => c.client && c.addr ? [...shown(c.client), ' at ', ...shown(c.addr)] : shown(clientText(c));
  replace(p.holder, clientText(k.holder) ? [...who(k.holder), ...(k.holder.gone ? [', disconnected'] : [])] : [nameless(e)]);
  p.owned.hidden = p.account.hidden = !k.account;
  set(p.account, k.account ?? '');
  set(p.token, k.token_text);
  p.stuck.hidden = p.remedies.hidden = Boolean(k.record || k.breaking);
  set(p.breakCommand, command('break --soft', k));
  set(p.releaseCommand, command('release', k));
  set(p.since, clock(k.since));
  set(p.until, clock(k.until));
  p.valued.hidden = p.value.hidden = !k.value && !k.value_hex;
  replace(p.value, k.value_hex ? keyNodes({ key_hex: k.value_hex }) : shown(k.value ?? ''));
  const others = k.others ?? [], rest = k.holders - 1 - others.length;
  p.sharing.hidden = p.others.hidden = k.share === undefined;
  replace(p.others, [`at most ${k.share ? number(k.share - 1) : 'any number'}`, ...others.flatMap((g, i) => [i ? ', ' : ': ', ...shown(clientText(g.holder) || g.token_text),
    ...(g.account && g.account !== k.account ? [` of account ${g.account}`] : [])]),
    ...(rest > 0 ? [`, and ${number(rest)} more`] : [])]);
  const waiters = k.waiters ?? [];
  p.queue.hidden = !waiters.length;
  lists(p.queue, waiters.map((w, i) => ({ ...w, i })), (w) => w.i, () => {
    const row = element('li');
    row.parts = { who: element('bdi', 'client'), when: element('span', 'when') };
    row.append(row.parts.who, row.parts.when);
    return row;
  }, (row, w) => {
    replace(row.parts.who, who(w));
    const limit = w.until ? `gives up in ${duration(seconds(e.time, w.until))}` : 'no limit';
    set(row.parts.when, `waiting for ${duration(seconds(w.since, e.time))}, ${limit}`);
  });
  const more = k.waiting - waiters.length;
  set(p.rest, more > 0 ? `and ${number(more)} more waiting` : k.waiting ? '' : 'No client waits.');
}

function look() {
  readFilter();
  after = null;
  again();
  // The search is in the address, so that it survives a reload and can be shared.
  const q = new URLSearchParams();
  if (order !== 'busiest') q.set('order', order);
  if (prefix || prefixIsHex) q.set(prefixIsHex ? 'prefix_hex' : 'prefix', prefix);
  history.replaceState(null, '', location.pathname + (q.size ? '?' + q : '') + location.hash);
}

function readFilter() {
  prefix = $('prefix').value.trim();
  prefixIsHex = $('hex').checked;
  order = new FormData($('filter')).get('order');
}

// fillFilter restores the search from the address.
function fillFilter() {
  const q = new URLSearchParams(location.search);
  for (const choice of $('filter').elements.order) if (choice.value === q.get('order')) choice.checked = true;
  $('hex').checked = q.has('prefix_hex');
  $('prefix').value = q.get('prefix_hex') ?? q.get('prefix') ?? '';
  readFilter();
  complaint = hexProblem();
  set($('filter-error'), complaint);
}

function again() {
  complaint = hexProblem();
  set($('filter-error'), complaint);
  if (last) drawList(last);
  refresh(true);
  drawHistory();
  refreshHistory(true);
}

let typing = 0;
$('prefix').addEventListener('input', () => {
  clearTimeout(typing);
  typing = setTimeout(look, 200);
});
$('filter').addEventListener('change', look);
$('filter').addEventListener('submit', (e) => { e.preventDefault(); look(); });
$('first').onclick = () => { after = null; again(); };
$('next').onclick = () => {
  const a = listed?.answer;
  after = a?.next !== undefined ? { after: a.next } : a?.next_hex !== undefined ? { after_hex: a.next_hex } : null;
  again();
};

// ---- History

const mostEnded = 20;
let past = null;      // the latest response of /history or its error, with its query
let recalling = null; // AbortController of the running request
let recallAt = 0;     // time of the next request

function historyQuery() {
  const q = new URLSearchParams({ limit: String(mostEnded) });
  if (prefix) q.set(prefixIsHex ? 'prefix_hex' : 'prefix', prefix);
  return q.toString();
}

async function refreshHistory(atOnce) {
  if (state === 'auth' || hexProblem() || (!atOnce && (recalling || performance.now() < recallAt))) return;
  recalling?.abort();
  const mine = recalling = new AbortController();
  const query = historyQuery(), start = performance.now();
  const got = { query, grants: [] };
  try {
    Object.assign(got, await (await ask('history?' + query, AbortSignal.any([mine.signal, AbortSignal.timeout(30_000)]))).json());
  } catch (error) {
    got.error = error instanceof Refused ? error.message : 'the node did not answer';
  }
  if (recalling !== mine) return;
  recalling = null;
  past = got;
  // Ask a busy node less often.
  recallAt = performance.now() + Math.min(Math.max(refreshEvery, 20 * (performance.now() - start)), lastRetry);
  if (!paused || atOnce) drawHistory();
}

// brief is duration, with milliseconds for the many grants that last less than a second.
const brief = (s) => s < 1 ? `${Math.round(s * 1000)} ms` : duration(s);

function makeEnded(g) {
  const time = element('time', '', (g.approximate ? '~' : '') + clock(g.time));
  time.dateTime = g.time;
  const text = (before, nodes) => [before, element('bdi', 'client', ...nodes)];
  return element('li', g.ended, time, element('bdi', 'key', ...keyNodes(g)), ' ', element('b', '', g.ended.replaceAll('-', ' ')),
    ...(g.by ? text(' by ', shown(g.by)) : []), ...(g.uncertain ? [' (uncertain: two nodes may have been active)'] : []), element('br'),
    `held for ${brief(g.held_s)}`, ...(g.client ? text(' by ', shown(g.client)) : []), ...(g.account ? text(', account ', shown(g.account)) : []),
    `, waited ${brief(g.waited_s)}`, ...text(', token ', [g.token]),
    ...(g.value || g.value_hex ? text(', value ', keyNodes({ key: g.value, key_hex: g.value_hex })) : []));
}

function drawHistory() {
  const current = past?.query === historyQuery() ? past : null;
  const grants = current?.grants ?? [];
  // A record that was broken is listed twice.
  lists($('ended'), grants, (g) => `${g.token} ${g.ended} ${idOf(g)}`, makeEnded, () => {});
  const such = prefix ? ' with this prefix' : '';
  let none = `This node remembers no past holder of any key${such}.`;
  if (!current) none = hexProblem() ? 'Correct the prefix to search.' : 'Searching…';
  else if (current.error) none = `No history: ${current.error}.`;
  set($('history-empty'), none);
  $('history-empty').hidden = grants.length > 0;
  set($('history-note'), `past holders of keys${such}, seen by this node${current?.more ? `: the latest ${mostEnded}; “stile history” shows more` : ''}`);
}

// ---- Changes

// peerChanges are lost and restored connections to peers, the newest first. The node
// itself keeps no list of them.
const peerChanges = [];

// notePeers compares two successive overviews of one process. A change gets the time of
// the first one, to be listed before events of the node in between: these are more
// often its consequence than its cause.
function notePeers(before, event) {
  for (const p of event.cluster.peers) {
    const old = before.cluster.peers.find((o) => o.id === p.id);
    if (old && old.reachable !== p.reachable) {
      peerChanges.unshift({ kind: p.reachable ? 'reachable' : 'unreachable', time: event.time, after: before.time, id: p.id, addr: p.addr });
    }
  }
  peerChanges.length = Math.min(peerChanges.length, 20);
}

const roleChanges = { joining: 'This node began to join the cluster', candidate: 'This node became a candidate' };

const fewChanges = 6;
let allChanges = false;
$('more').onclick = () => {
  allChanges = !allChanges;
  if (last) drawChanges(last);
};

function drawChanges(e) {
  const at = (c) => Date.parse(c.after ?? c.time);
  const known = [...e.changes, ...peerChanges].sort((a, b) => at(b) - at(a));
  const changes = allChanges ? known : known.slice(0, fewChanges);
  // Several changes may have the same time.
  const seen = new Map();
  const items = [...changes].reverse().map((c) => {
    const id = `${c.time} ${c.kind} ${c.id ?? ''}`;
    seen.set(id, (seen.get(id) ?? 0) + 1);
    return { ...c, row: `${id} ${seen.get(id)}` };
  }).reverse();
  lists($('changes'), items, (c) => c.row, (c) => {
    const time = element('time', '', clock(c.time));
    time.dateTime = c.time;
    const li = element('li', c.kind === 'role' ? c.role : c.kind, time);
    if (c.kind === 'role') {
      li.append(element('b', '', roleChanges[c.role] ?? `This node became ${c.role}`), `: ${c.reason}`);
    } else if (c.kind === 'active') {
      const peer = e.cluster.peers.find((p) => p.addr === c.active);
      li.append(element('b', '', `${peer ? `Node ${peer.id}, ${c.active},` : c.active} is active`));
    } else if (c.kind === 'unreachable' || c.kind === 'reachable') {
      li.append(element('b', '', `Node ${c.id}, ${c.addr}, is ${c.kind === 'reachable' ? 'reachable again' : 'unreachable'}`));
    } else if (c.kind === 'break') {
      const holder = clientText(c.holder ?? {});
      li.append(element('b', '', `Lock broken ${c.soft ? 'softly ' : ''}by an operator: `), element('bdi', 'key', ...keyNodes(c)), element('br'),
        'token ', element('span', 'mono', c.token_text), ...(holder ? [' of ', element('bdi', 'client', ...shown(holder))] : []), `, by ${c.by}`,
        ...(c.next_token_text ? [', next ', element('span', 'mono', c.next_token_text)] : c.soft ? [] : ', no client got it next'));
    } else {
      li.append(c.kind);
    }
    if (c.epoch) li.append(element('span', 'soft', `, epoch ${c.epoch}`));
    return li;
  }, () => {});
  $('more').hidden = known.length <= fewChanges;
  $('more').setAttribute('aria-expanded', String(allChanges));
  set($('more'), allChanges ? 'Show the latest only' : `Show all ${known.length}`);
}

fillFilter();
run();

// The list of changes: of roles, of connections to peers, and broken locks.

/** @import { Change, Overview, Peer } from "./answers.js" */
import { $, element, set } from "./dom.js";
import { clock } from "./format.js";
import { List } from "./list.js";
import { keyNodes, nameOf, shown } from "./text.js";

/** @typedef {Change & { peer?: Peer }} AnyChange */

const fewChanges = 6;
const mostPeerChanges = 20;
let showsAll = false;

/** @type {AnyChange[]} Lost and restored connections to peers, the newest first. The node keeps no list of them. */
const peerChanges = [];

/** @type {List<{ id: string, change: AnyChange, peers: Peer[] }>} */
const list = new List(
	$("changes"),
	(item) => item.id,
	(item) => ({ element: makeChange(item.change, item.peers) }),
);

/**
 * Compares two successive overviews of one process. A change gets the time of the first one, to be listed
 * before events of the node in between: these are more often its consequence than its cause.
 * @param {Overview | null} before
 * @param {Overview} overview
 * @param {boolean} afterGap
 */
export function notePeers(before, overview, afterGap) {
	if (before?.node !== overview.node) peerChanges.length = 0; // they were seen by another node
	if (afterGap || before?.started !== overview.started) return;
	for (const peer of overview.cluster.peers) {
		const old = before.cluster.peers.find((other) => other.id === peer.id);
		if (!old || old.reachable === peer.reachable) continue;
		peerChanges.unshift({ kind: peer.reachable ? "reachable" : "unreachable", time: before.time, peer });
	}
	peerChanges.splice(mostPeerChanges);
}

export function toggleAllChanges() {
	showsAll = !showsAll;
}

/** @param {Overview} overview */
export function drawChanges(overview) {
	/** @type {AnyChange[]} */
	const known = [...overview.changes, ...peerChanges].sort((a, b) => Date.parse(b.time) - Date.parse(a.time));
	const changes = showsAll ? known : known.slice(0, fewChanges);
	/** @type {Map<string, number>} Several changes may have the same time. */
	const seen = new Map();
	const oldestFirst = changes.toReversed().map((change) => {
		const name = `${change.time} ${change.kind} ${change.peer?.id}`;
		seen.set(name, (seen.get(name) ?? 0) + 1);
		return { id: `${name} ${seen.get(name)}`, change, peers: overview.cluster.peers };
	});
	list.show(oldestFirst.reverse());
	$("more").hidden = known.length <= fewChanges;
	$("more").setAttribute("aria-expanded", String(showsAll));
	set($("more"), showsAll ? "Show the latest only" : `Show all ${known.length}`);
}

/**
 * @param {AnyChange} change
 * @param {Peer[]} peers
 */
function makeChange(change, peers) {
	const time = element("time", "", (change.peer ? "~" : "") + clock(change.time));
	time.dateTime = change.time;
	const li = element("li", change.role ?? change.kind, time, ...describe(change, peers));
	if (change.epoch) li.append(element("span", "soft", `, epoch ${change.epoch}`));
	return li;
}

/** @type {Record<string, string>} */
const roleChanges = { joining: "This node began to join the cluster", candidate: "This node became a candidate" };

/** @param {string} text */
const bold = (text) => element("b", "", text);

/**
 * @param {AnyChange} change
 * @param {Peer[]} peers
 */
function describe(change, peers) {
	const { kind, role = "", peer } = change;
	if (peer) return [bold(`Node ${peer.id}, ${peer.addr}, is ${peer.reachable ? "reachable again" : "unreachable"}`)];
	if (kind === "role") return [bold(roleChanges[role] ?? `This node became ${role}`), `: ${change.reason}`];
	if (kind === "break") return describeBreak(change);
	if (kind !== "active") return [kind];
	const active = peers.find((other) => other.addr === change.active);
	return [bold(`${active ? `Node ${active.id}, ${active.addr},` : change.active} is active`)];
}

/** @param {Change} change */
function describeBreak(change) {
	const nodes = [
		bold(`Lock broken ${change.soft ? "softly " : ""}by an operator: `),
		element("bdi", "key", ...keyNodes(change)),
		element("br"),
		"token ",
		element("span", "mono", change.token_text ?? ""),
	];
	const holder = change.holder && nameOf(change.holder);
	if (holder) nodes.push(" of ", element("bdi", "client", ...shown(holder)));
	nodes.push(`, by ${change.by}`);
	if (change.next_token_text) nodes.push(", next ", element("span", "mono", change.next_token_text));
	else if (!change.soft) nodes.push(", no client got it next");
	return nodes;
}

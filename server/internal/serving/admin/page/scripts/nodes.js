// A card for each node of the cluster.

/** @import { Cluster, Overview, Peer } from "./answers.js" */
import { $, element, set } from "./dom.js";
import { Fact } from "./fact.js";
import { count, duration } from "./format.js";
import { List } from "./list.js";

/** @typedef {{ node: Peer, isSelf: boolean, overview: Overview }} Card */

/** @type {List<Card>} */
const cards = new List($("nodes"), (card) => card.node.id, makeCard);

/** @param {Cluster} cluster */
export const reachesActive = (cluster) => cluster.peers.some((peer) => peer.id === cluster.active && peer.reachable);

/** @param {Cluster} cluster */
export const anotherIsActive = (cluster) => cluster.role !== "active" && cluster.active >= 0;

/** @param {Overview} overview */
export function drawNodes(overview) {
	const { cluster, release, max_cluster_version } = overview;
	const order = cluster.peers.length ? "as seen by this node, highest priority first; " : "";
	set($("nodes-note"), `${order}replication mode ${overview.replication}; cluster version ${overview.cluster_version}`);
	const self = { ...cluster, addr: overview.node, reachable: true, release, max_cluster_version };
	const nodes = [self, ...cluster.peers].sort((a, b) => a.rank - b.rank);
	cards.show(nodes.map((node) => ({ node, isSelf: node === self, overview })));
}

function makeCard() {
	const name = element("span");
	const pill = element("span");
	const marks = element("span", "soft");
	const addr = element("p", "addr mono");
	const facts = element("dl");
	const epoch = new Fact(facts, "Epoch");
	const lag = new Fact(facts, "Lag");
	const connection = new Fact(facts, "Connection");
	const supports = new Fact(facts, "Supports");
	const release = new Fact(facts, "Release", "release");
	const li = element("li", "", element("h3", "", name, pill, marks), addr, facts);

	/** @param {Card} card */
	function update({ node, isSelf, overview }) {
		const { cluster } = overview;
		const role = node.reachable ? node.role : "unreachable";
		li.setAttribute("data-role", node.reachable ? node.role : "");
		li.setAttribute("data-reachable", node.reachable ? "yes" : "no");
		set(name, `Node ${node.id}`);
		set(pill, role);
		pill.className = `pill ${role}`;
		set(marks, [isSelf && "this node", cluster.in_sync?.includes(node.id) && "in sync"].filter(Boolean).join(", "));
		set(addr, node.addr);
		epoch.show(node.epoch?.split(".")[0] || "unknown");
		lag.showIf(role !== "active", isSelf ? ownLag(cluster) : lagOf(node, cluster));
		connection.showIf(!isSelf, connectionOf(node));
		// That version matters only during an upgrade.
		const highest = node.max_cluster_version;
		supports.showIf(Boolean(highest) && highest !== overview.cluster_version, `cluster version ${highest}`);
		release.show(briefRelease(node.release || "unknown"));
		release.value.title = (node.release || "unknown") + (highest ? `, supports up to cluster version ${highest}` : "");
	}
	return { element: li, update };
}

/** @param {Cluster} cluster */
function ownLag(cluster) {
	if (cluster.syncing) return "receiving a snapshot";
	if (!reachesActive(cluster)) return "unknown"; // a lag is a difference from the active node
	if (cluster.lag === undefined) return "no complete copy yet";
	return cluster.lag === 0 ? "none" : count(cluster.lag, "record", "records");
}

/**
 * @param {Peer} peer
 * @param {Cluster} cluster
 */
function lagOf(peer, cluster) {
	if (!peer.reachable || cluster.active < 0) return "unknown";
	if (cluster.role !== "active") return "see the active node’s page";
	if (peer.lag === undefined) return "no complete copy yet";
	if (peer.lag === 0) return "none";
	return count(peer.lag, "record", "records") + (peer.lag_s ? `, ${duration(peer.lag_s)}` : "");
}

/** @param {Peer} peer */
function connectionOf(peer) {
	const fault = peer.cause ? `${peer.addr}: ${peer.cause}` : peer.problem;
	if (peer.silent_s === undefined) return fault || "no heartbeat yet";
	const heartbeat = `heartbeat ${duration(peer.silent_s)} ago`;
	return fault ? `${fault}; ${heartbeat}` : heartbeat;
}

/**
 * Leaves only the commit of a version that Go has made of one, such as v0.0.0-20261201093000-0123456789ab.
 * @param {string} release
 */
const briefRelease = (release) => release.replace(/^v?\d.*[-.]\d{14}-(?=[0-9a-f]{12})/, "");

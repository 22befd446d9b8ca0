// The banner says which node is active, and has the problems and the totals of the node.

/** @import { Cluster, Overview } from "./answers.js" */
import { otherView, showsActive } from "./address.js";
import { $, announce, byId, element, set } from "./dom.js";
import { feed } from "./feed.js";
import { count, number } from "./format.js";
import { List } from "./list.js";
import { anotherIsActive, reachesActive } from "./nodes.js";
import { shown } from "./text.js";

/** @type {Record<string, string>} */
const modes = {
	freeze: "Requests are on hold because of a pause, a handoff, another active node or a disk that doesn't work.",
	refuse: "It refuses requests.",
	ending: "It is shutting down.",
};

/** @type {List<string>} */
const problems = new List(
	$("problems"),
	(problem) => problem,
	(problem) => ({ element: element("li", "", ...shown(problem)) }),
);

let headline = "";

export function drawHeadline() {
	set($("active-head"), feed.state === "live" ? headline : headline.replace(" is ", " was "));
}

/** @param {Overview} overview */
export function drawBanner(overview) {
	const { cluster } = overview;
	const before = headline;
	headline = headlineOf(overview);
	drawHeadline();
	if (before && before !== headline) announce(`${headline}.`);
	set($("active-reason"), reasonOf(cluster) + (overview.stopping ? " It is shutting down." : ""));
	problems.show(overview.problems);
	$("problems").hidden = !overview.problems.length;
	// The node decides what a problem is. A node that is starting lists no peer yet, and an account gets only the number.
	const hasProblems = overview.problems.length > 0 || Boolean(overview.hidden_problems);
	// After a pause, a node is not ready until its peers have confirmed its role. They count as reachable meanwhile.
	const isWell = overview.ready && !hasProblems && cluster.peers.every((peer) => peer.reachable);
	$("active").setAttribute("data-tone", isWell ? "go" : "wait");
	drawOtherView(cluster);
	drawAccount(overview);
	drawTotals(overview);
}

/** @param {Overview} overview */
function headlineOf({ cluster, node }) {
	if (cluster.role === "active") return `Node ${cluster.id}, ${node}, is active`;
	if (cluster.active < 0) return "No active node is known";
	const active = cluster.peers.find((peer) => peer.id === cluster.active);
	return `Node ${cluster.active}${active ? `, ${active.addr},` : ""} is active`;
}

/** @param {Cluster} cluster */
function reasonOf(cluster) {
	if (cluster.role === "active") {
		let reason = cluster.reason ? `Reason: ${cluster.reason}.` : "";
		if (cluster.mode !== "serve") reason += ` ${modes[cluster.mode] ?? ""}`;
		if (cluster.handoff) reason += ` It is handing the role off: ${cluster.handoff}.`;
		return reason;
	}
	if (cluster.active < 0) {
		return `This node grants no locks. It is node ${cluster.id}, ${cluster.role}: ${cluster.reason}.`;
	}
	const copy = !cluster.complete && reachesActive(cluster) ? " It has no complete copy of the lock table yet." : "";
	return `This is node ${cluster.id}, a ${cluster.role}. It redirects clients to node ${cluster.active}.${copy}`;
}

/** @param {Cluster} cluster */
export function drawOtherView(cluster) {
	const link = byId("other-view", HTMLAnchorElement);
	set(link, showsActive() ? "Show the node that serves this page" : "Show the active node");
	link.href = otherView();
	$("views").hidden = !showsActive() && !anotherIsActive(cluster);
}

/**
 * Says what the secret of an account leaves out.
 * @param {Overview} overview
 */
function drawAccount({ account, hidden_problems }) {
	$("account").hidden = !account;
	const hidden = hidden_problems ? ` The node has ${count(hidden_problems, "problem", "problems")}.` : "";
	const text = `Keys and numbers are those of account ${account}.${hidden} Rates and problems of the node need the read secret.`;
	set($("account"), account ? text : "");
}

/** @param {Overview} overview */
function drawTotals({ held, waiting, connections, role }) {
	set($("held"), number(held));
	set($("held-name"), held === 1 ? "key held" : "keys held");
	set($("waiting"), number(waiting));
	set($("connections"), number(connections));
	const name = connections === 1 ? "connection" : "connections";
	set($("connections-name"), role === "active" ? name : `${name} to this node`);
}

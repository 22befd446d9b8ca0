// The address of the page says what the page shows, so that a view survives a reload and can be shared.

/** @typedef {{ order: string, prefix: string, isHex: boolean }} Search */

/** With ?node=active, the node that serves the page forwards its requests to the active node. */
export const showsActive = () => new URLSearchParams(location.search).get("node") === "active";

/** Returns the address that switches between the active node and the node that serves the page. */
export const otherView = () => addressOf(!showsActive(), searchInAddress());

/** @returns {Search} */
export function searchInAddress() {
	const query = new URLSearchParams(location.search);
	return {
		order: query.get("order") ?? "busiest",
		prefix: query.get("prefix_hex") ?? query.get("prefix") ?? "",
		isHex: query.has("prefix_hex"),
	};
}

/** @param {Search} search */
export function putInAddress(search) {
	history.replaceState(null, "", addressOf(showsActive(), search) + location.hash);
}

/**
 * The address is relative, because a proxy may serve the page under any path.
 * @param {boolean} ofActive
 * @param {Search} search
 */
function addressOf(ofActive, { order, prefix, isHex }) {
	const query = new URLSearchParams();
	if (ofActive) query.set("node", "active");
	if (order !== "busiest") query.set("order", order);
	if (prefix || isHex) query.set(isHex ? "prefix_hex" : "prefix", prefix);
	return query.size ? `?${query}` : "./";
}

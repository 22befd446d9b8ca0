// This file connects the feed and the user's actions with the parts of the page. Each part has a file in scripts/.

import { otherView } from "./scripts/address.js";
import { drawBanner, drawHeadline, drawOtherView } from "./scripts/banner.js";
import { drawChanges, notePeers, toggleAllChanges } from "./scripts/changes.js";
import { $, set } from "./scripts/dom.js";
import { askNow, checkAge, feed, follow, togglePause } from "./scripts/feed.js";
import { drawAge, drawTitle } from "./scripts/header.js";
import { drawHistory, forgetHistory } from "./scripts/history.js";
import { drawKeys, forgetKeys } from "./scripts/keys.js";
import { drawNodes } from "./scripts/nodes.js";
import { rewind, watchPager } from "./scripts/pager.js";
import { drawRates, noteRates } from "./scripts/rates.js";
import { watchSearch } from "./scripts/search.js";

let drawnAt = 0; // when the data on the page was requested
let awaitsFrame = false;

function drawSoon() {
	drawTitle(); // visible in background tabs, which get no frames
	if (awaitsFrame) return;
	awaitsFrame = true;
	requestAnimationFrame(() => {
		awaitsFrame = false;
		draw();
	});
}

function draw() {
	const { overview } = feed;
	// The pause may have begun since the frame was requested.
	if (!overview || feed.paused) return;
	drawnAt = feed.askedAt;
	$("main").hidden = false;
	$("pause").hidden = false;
	set($("node"), overview.node);
	drawBanner(overview);
	drawNodes(overview);
	drawRates(overview);
	drawKeys();
	drawHistory();
	drawChanges(overview);
	tick();
}

function tick() {
	checkAge();
	drawAge(drawnAt);
}

function drawState() {
	document.body.setAttribute("data-state", feed.state);
	$("lost").hidden = feed.state !== "lost";
	$("auth").hidden = feed.state !== "auth";
	$("pause").setAttribute("aria-pressed", String(feed.paused));
	if (!feed.overview) forget();
	tick();
	drawTitle();
	drawHeadline();
}

function forget() {
	$("main").hidden = true;
	$("pause").hidden = true;
	forgetKeys();
	forgetHistory();
}

function drawSearch() {
	rewind();
	drawKeys();
	drawHistory();
	if (feed.overview) drawOtherView(feed.overview.cluster);
}

$("pause").onclick = () => {
	togglePause();
	drawState();
	drawSoon();
};
// The page is not loaded again, which would forget the secret.
$("other-view").onclick = (event) => {
	const opensAnotherTab = event.ctrlKey || event.metaKey || event.shiftKey;
	if (opensAnotherTab) return;
	event.preventDefault();
	history.replaceState(null, "", otherView());
	askNow();
};
// Back and Forward may lead to the view of another node.
addEventListener("popstate", askNow);
$("more").onclick = () => {
	toggleAllChanges();
	if (feed.overview) drawChanges(feed.overview);
};
$("retry").onclick = askNow;
addEventListener("online", askNow);
document.addEventListener("visibilitychange", () => {
	if (!document.hidden) askNow();
});
setInterval(tick, 250);

watchSearch(drawSearch);
watchPager(drawKeys);
void follow({
	onState: drawState,
	onOverview(overview, before, afterGap) {
		notePeers(before, overview, afterGap);
		noteRates(before, overview);
		if (!feed.paused) drawSoon();
	},
});

// This file connects the feed and the user's actions with the parts of the page. Each part has a file in scripts/.

import { otherView } from "./scripts/address.js";
import { drawBanner, drawHeadline } from "./scripts/banner.js";
import { drawChanges, notePeers, toggleAllChanges } from "./scripts/changes.js";
import { $, set } from "./scripts/dom.js";
import { askNow, checkAge, feed, follow, togglePause } from "./scripts/feed.js";
import { drawAge, drawTitle } from "./scripts/header.js";
import { drawHistory, refreshHistory } from "./scripts/history.js";
import { drawKeys, drawPrefixProblem, showFirstPage, showNextPage } from "./scripts/keys.js";
import { drawNodes } from "./scripts/nodes.js";
import { drawRates, noteRates } from "./scripts/rates.js";
import { watchSearch } from "./scripts/search.js";

let drawnAt = 0; // when the data on the page arrived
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
	if (!overview || feed.paused || feed.state === "auth") return;
	drawnAt = feed.arrivedAt;
	$("main").hidden = false;
	set($("node"), overview.node);
	drawBanner(overview);
	drawNodes(overview);
	drawRates(overview);
	drawKeys();
	drawHistory();
	void refreshHistory(false);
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
	$("main").hidden = feed.state === "auth" || !feed.overview;
	tick();
	drawTitle();
	drawHeadline();
}

/** @param {() => void} showPage */
function searchAgain(showPage) {
	showPage();
	drawHistory();
	void refreshHistory(true);
}

$("pause").onclick = () => {
	togglePause();
	$("pause").setAttribute("aria-pressed", String(feed.paused));
	if (!feed.paused && feed.overview) drawSoon();
};
// The page is not loaded again, which would forget the secret.
$("other-view").onclick = (event) => {
	event.preventDefault();
	history.replaceState(null, "", otherView());
	askNow();
};
$("more").onclick = () => {
	toggleAllChanges();
	if (feed.overview) drawChanges(feed.overview);
};
$("first").onclick = () => searchAgain(showFirstPage);
$("next").onclick = () => searchAgain(showNextPage);
$("retry").onclick = askNow;
addEventListener("online", askNow);
document.addEventListener("visibilitychange", () => {
	if (!document.hidden) askNow();
});
setInterval(tick, 500);

watchSearch(() => searchAgain(showFirstPage));
drawPrefixProblem();
void follow({
	onState: drawState,
	onOverview(overview, before, afterGap) {
		if (!afterGap && before?.started === overview.started) notePeers(before, overview);
		noteRates(before, overview);
		if (!feed.paused) drawSoon();
	},
});

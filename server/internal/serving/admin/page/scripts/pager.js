// The buttons that turn the pages of the list of keys.

/** @import { PageStart } from "./lookup.js" */
import { $ } from "./dom.js";

/** @type {{ start: PageStart, next: PageStart }} Only this file changes the pager. */
export const pager = { start: undefined, next: undefined };

export function rewind() {
	pager.start = undefined;
	$("pages").hidden = true;
}

/** @param {PageStart} next */
export function drawPager(next) {
	pager.next = next;
	if (next) $("pages").hidden = false;
	// A button would lose the focus if it were hidden or disabled.
	$("first").setAttribute("aria-disabled", String(!pager.start));
	$("next").setAttribute("aria-disabled", String(!next));
}

/** @param {() => void} onTurn */
export function watchPager(onTurn) {
	/** @param {PageStart} start */
	function turnTo(start) {
		pager.start = start;
		onTurn();
		$("keys").scrollIntoView();
	}
	$("first").onclick = () => {
		if (pager.start) turnTo(undefined);
	};
	$("next").onclick = () => {
		if (pager.next) turnTo(pager.next);
	};
}

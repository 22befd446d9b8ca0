/**
 * @template Item
 * @typedef {{ element: HTMLElement, update?: (item: Item) => void }} Row
 */

/**
 * The children of an element. An item keeps its row, so that the row keeps the focus and stays unfolded.
 * @template Item
 * @template {Row<Item>} [R=Row<Item>]
 */
export class List {
	/** @type {Map<unknown, R>} by the id of the item */
	rows = new Map();

	/**
	 * @param {HTMLElement} parent
	 * @param {(item: Item, index: number) => unknown} idOf
	 * @param {(item: Item) => R} makeRow
	 */
	constructor(parent, idOf, makeRow) {
		this.parent = parent;
		this.idOf = idOf;
		this.makeRow = makeRow;
	}

	/** @param {Item[]} items of which only the first with each id is shown */
	show(items) {
		const focused = this.parent.contains(document.activeElement) ? document.activeElement : null;
		const old = this.rows;
		this.rows = new Map();
		for (const [index, item] of items.entries()) {
			const id = this.idOf(item, index);
			if (this.rows.has(id)) continue;
			const row = old.get(id) ?? this.makeRow(item);
			this.rows.set(id, row);
			row.update?.(item);
		}
		for (const [id, row] of old) {
			if (!this.rows.has(id)) row.element.remove();
		}
		this.#arrange();
		const hasLostFocus = focused instanceof HTMLElement && focused.isConnected && document.activeElement !== focused;
		if (hasLostFocus) focused.focus({ preventScroll: true });
	}

	#arrange() {
		let at = this.parent.firstElementChild;
		for (const { element } of this.rows.values()) {
			if (element === at) at = element.nextElementSibling;
			else if (element.isConnected && this.parent.moveBefore) this.parent.moveBefore(element, at);
			else this.parent.insertBefore(element, at);
		}
	}
}

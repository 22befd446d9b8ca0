import { element, setNodes } from "./dom.js";

/** A name with its value, in a description list. */
export class Fact {
	/**
	 * @param {HTMLDListElement} list
	 * @param {string} name
	 */
	constructor(list, name, className = "") {
		this.name = element("dt", "", name);
		this.value = element("dd", className);
		list.append(this.name, this.value);
	}

	/** @param {(Node | string)[]} value */
	show(...value) {
		setNodes(this.value, value);
	}

	/**
	 * @param {boolean} applies
	 * @param {(Node | string)[]} value
	 */
	showIf(applies, ...value) {
		this.hide(!applies);
		this.show(...value);
	}

	/** @param {boolean} hidden */
	hide(hidden) {
		this.name.hidden = hidden;
		this.value.hidden = hidden;
	}
}

// Finding, making and changing elements.

/**
 * @template {HTMLElement} T
 * @param {string} id
 * @param {new () => T} type
 * @returns {T}
 */
export function byId(id, type) {
	const found = document.getElementById(id);
	if (found instanceof type) return found;
	throw new Error(`page.html has no ${type.name} with the id ${id}`);
}

/** @param {string} id */
export const $ = (id) => byId(id, HTMLElement);

/**
 * @template {keyof HTMLElementTagNameMap} Name
 * @param {Name} name
 * @param {(Node | string)[]} children
 */
export function element(name, className = "", ...children) {
	const made = document.createElement(name);
	if (className) made.className = className;
	made.append(...children);
	return made;
}

/**
 * Sets a text only if it differs, so that the user's selection stays.
 * @param {Node} node
 * @param {string} text
 */
export function set(node, text) {
	if (node.textContent !== text) node.textContent = text;
}

/**
 * Works like set, for several nodes.
 * @param {Element} parent
 * @param {(Node | string)[]} children
 */
export function setNodes(parent, children) {
	const wanted = element("span", "", ...children);
	const same = wanted.textContent === parent.textContent && wanted.childNodes.length === parent.childNodes.length;
	if (!same) parent.replaceChildren(...wanted.childNodes);
}

/**
 * Makes screen readers read a text.
 * @param {string} text
 */
export const announce = (text) => set($("announce"), text);

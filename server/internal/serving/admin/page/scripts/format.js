// Numbers and times as the page writes them.

/** @param {number} n */
export const number = (n) => n.toLocaleString("en");

/**
 * @param {number} n
 * @param {string} one
 * @param {string} many
 */
export const count = (n, one, many) => `${number(n)} ${n === 1 ? one : many}`;

/**
 * Formats seconds with at most two units.
 * @param {number} seconds
 */
export function duration(seconds) {
	if (seconds < 0) return "0 s";
	if (seconds < 10) return `${Math.floor(seconds * 10) / 10} s`;
	const s = Math.floor(seconds);
	if (s < 60) return `${s} s`;
	if (s < 3600) return `${Math.floor(s / 60)} min ${s % 60} s`;
	if (s < 86400) return `${Math.floor(s / 3600)} h ${Math.floor((s % 3600) / 60)} min`;
	return `${Math.floor(s / 86400)} d ${Math.floor((s % 86400) / 3600)} h`;
}

/**
 * @param {string} time
 * @param {number} now in milliseconds
 */
export const secondsSince = (time, now) => (now - Date.parse(time)) / 1000;

/**
 * @param {string} time
 * @param {number} now in milliseconds
 */
export const secondsUntil = (time, now) => (Date.parse(time) - now) / 1000;

/**
 * Formats the time of day, with the date unless that is today.
 * @param {string} time
 */
export function clock(time) {
	const date = new Date(time);
	const day = date.toDateString() === new Date().toDateString() ? "" : `${date.toLocaleDateString()} `;
	return day + date.toLocaleTimeString([], { hour12: false });
}

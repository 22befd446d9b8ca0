// The form for the secret.

import { setSecret } from "./api.js";
import { $, byId, set } from "./dom.js";

const longestSecret = 255;

const field = byId("secret", HTMLInputElement);

/**
 * Waits until the user has entered a secret.
 * @param {string} complaint about the last secret
 * @returns {Promise<void>}
 */
export function signIn(complaint) {
	complain(complaint);
	return new Promise((resolve) => {
		$("auth").onsubmit = (event) => {
			event.preventDefault();
			const secret = field.value.trim();
			// The browser or a proxy would refuse such a header, so the node could never call the secret wrong.
			if (!mayBeSecret(secret)) {
				complain(`a secret has 1 to ${longestSecret} bytes, without spaces or control characters: enter only the secret`);
				return;
			}
			setSecret(secret);
			resolve();
		};
	});
}

/** @param {string} text */
function mayBeSecret(text) {
	const bytes = new TextEncoder().encode(text);
	return bytes.length >= 1 && bytes.length <= longestSecret && bytes.every((byte) => byte > 0x20 && byte !== 0x7f);
}

/** @param {string} complaint */
function complain(complaint) {
	set($("auth-error"), complaint && `${complaint.charAt(0).toUpperCase()}${complaint.slice(1)}.`);
	field.focus();
	field.select();
}

export function clearSecretField() {
	field.value = "";
}

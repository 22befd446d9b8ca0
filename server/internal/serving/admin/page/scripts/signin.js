// The form for the secret.

import { setSecret } from "./api.js";
import { $, byId, set } from "./dom.js";

const field = byId("secret", HTMLInputElement);

/**
 * Waits until the user has entered a secret.
 * @param {string} complaint about the last secret
 * @returns {Promise<void>}
 */
export function signIn(complaint) {
	set($("auth-error"), complaint && `${complaint.charAt(0).toUpperCase()}${complaint.slice(1)}.`);
	field.focus();
	field.select();
	return new Promise((resolve) => {
		$("auth").onsubmit = (event) => {
			event.preventDefault();
			const secret = field.value.trim();
			setSecret(secret);
			if (secret) resolve();
		};
	});
}

export function clearSecretField() {
	field.value = "";
}

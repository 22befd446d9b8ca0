/** The name of a server in a TLS handshake. */
import { isIP } from "node:net";

/** Returns the option `servername`, which must have no final dot and must not be an IP address (RFC 6066, 3). */
export function serverNameOf(host: string): string {
	const name = host.replace(/\.$/, "");
	return isIP(name) ? "" : name;
}

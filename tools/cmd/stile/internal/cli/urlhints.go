package cli

import (
	"cmp"
	"strings"
)

// forURL replaces the hints that name flags with hints for a user who has set a URL.
func (a *app) forURL(text string) string {
	if a.url == nil {
		return text
	}
	url := "the URL in " + cmp.Or(a.url.Variable, "--addrs")
	const useTLS = "use a URL that begins with stiles://"
	pairs := []string{
		giveTLSHint, "If the servers use TLS, " + useTLS + ".",
		plaintextHint, "To reach these servers, " + useTLS + ", or on a trusted network give --plaintext (STILE_PLAINTEXT=true).",
	}
	if a.url.TLS {
		pairs = append(pairs, leaveOutTLSHint, "The servers do not speak TLS, which "+url+" asks for with stiles://.")
	}
	if a.SecretFile == "" {
		pairs = append(pairs, secretHint, a.secretHintFor(url))
	}
	if a.TLSCA == "" {
		pairs = append(pairs, "Is --tls-ca the authority of", "Does "+url+" have the CA of")
	}
	if a.usesURLsAddrs() {
		noNode := "Is a node running (stiled), and are the addresses of " + url + " right?"
		pairs = append(pairs,
			noNodeOrTLSHint, noNode,
			noNodeHint, noNode,
			adminPortHint, "The addresses of "+url+" must have the client port, which is 5625 by default.",
			"for the hosts in --addrs?", "for the URL's hosts?",
		)
	}
	if !a.givesAdmin() {
		derived := " stile asks each host of " + url + " at the next port. For other admin addresses, set STILE_ADMIN_ADDRS."
		pairs = append(pairs,
			noAdminHint, "Is a node running?"+derived,
			silentAdminHint, "Is the process or its machine stopped, or does the network drop packets?"+derived,
			clientPortHint, "That is a client port."+derived,
			adminSettingsHint, "Does the URL have the right scheme?"+derived,
			"for the hosts in --admin?", "for the URL's hosts?",
		)
	}
	return strings.NewReplacer(pairs...).Replace(text)
}

func (a *app) secretHintFor(url string) string {
	if !a.url.Has(a.addrs()) {
		return "The servers ask for a secret, and the secret of " + url + " goes only to the URL's addresses: for the others in --addrs, give --secret-file."
	}
	if a.url.Variable == "" {
		return "The servers ask for a secret: put the URL with the secret into STILE_URL, and leave out --addrs."
	}
	return "The servers ask for a secret: " + url + " must have the right one, as in stiles://SECRET@HOST."
}

// adminSecretHint says what to do if the admin port refuses the secret of the URL, which is "" if that was not sent.
func (a *app) adminSecretHint(secret string) string {
	ofClients, ofOperators := a.url.Secrets()
	switch {
	case secret == "" && ofClients != "":
		return "the URL's secret goes only to the URL's nodes, so set STILE_ADMIN_ADDRS in place of --admin, or give --admin-secret-file"
	case ofOperators == "":
		return "use the operators' URL, which has the admin secret too"
	}
	return "the URL has another admin secret, so use the current operators' URL"
}

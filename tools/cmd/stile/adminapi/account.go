package adminapi

import "github.com/stile-lock/stile/tools/cmd/stile/shown"

// AccountNote says what the nodes leave out for the secret of an account; "" for any other secret.
func AccountNote(nodes []Answer[Status]) string {
	for _, n := range nodes {
		if n.Got != nil && n.Got.Account != "" {
			return "Only account " + shown.Text(n.Got.Account) + " is shown, without rates and the nodes' own problems."
		}
	}
	return ""
}

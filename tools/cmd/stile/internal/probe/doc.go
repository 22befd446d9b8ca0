// Package probe finds out for `stile check` whether addresses lead to one lock table.
//
// No node can see a second lock table, and a hello proves nothing. So the probe asks for one random key over many
// connections. One lock table grants it once. The probe has its own connections, because a client chooses the
// connection for each request by itself, and a grant must be confirmed where it came from.
//
//   - probe.go: the rounds, and the proof of two lock tables
//   - target.go: the IP addresses of the list, and what each one answers
//   - redirect.go: which redirects a client could use
//   - grant.go: the release of a grant
//   - conn.go: one connection
package probe

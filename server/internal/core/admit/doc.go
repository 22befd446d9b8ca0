// Package admit decides whether a request is served, held, redirected or refused. The node and the
// simulator both call it. Like the lock table it is pure: it does no I/O, reads no clock and starts
// nothing.
//
// The rules apply in this order:
//
//  1. A request waits at its connection while the node can't know the answer (SPEC.md 12.3).
//  2. A request for a key that the client's account may not use is refused (10.5). For a watch, this follows rule 3.
//  3. The node's mode redirects or refuses the request (12.3).
//  4. A request that would add a holder or a waiter is refused at a quota of its account, and at a
//     limit of the node. Only the lock table knows whether a request would add one, so it gets the
//     codes for both cases. An acquire is deferred instead if its refusal could not be sent at once (6.4).
//
// The files:
//
//   - request.go: the order of the rules, for each kind of request
//   - refusal.go: permanent refusals, and the texts of all refusals
//   - mode.go: what each mode of the node allows, and how long a request is held
//   - account.go: the permissions of accounts
//   - quota.go: an account's max-held and max-waiting
//   - maxhold.go: an account's max-hold and max-lease
//   - limits.go: the limits of the node, its memory and its disk
//   - deferred.go: acquires that wait for a place behind an older acquire of their connection
//   - softbreak.go: the break that waits for the holder
//   - lifeline.go: which connections may be lifelines, and what the exit of their process frees
//   - resumed.go: the locks that such a process has resumed
//   - passover.go, clients.go: the waiters of a frozen client, and which connections belong to one client
package admit

// Package listing chooses the keys that operators are shown, without delaying the requests of clients.
//
// It reads the lock table in small portions. A large table is read by background scans, which all callers share. The
// package only chooses: its caller looks each key up again, so what is told of a key is current.
//
//   - lister.go: the interface, and reading the table
//   - pages.go, index.go: the keys in order, page by page
//   - top.go: the keys with the most waiters, and those that are held longest
//   - ages.go: the oldest grant, job and waiter, for the metrics
//   - survey.go, ranking.go: what is collected while all keys are read
//   - scans.go, views.go: the background scans of a large table, and whom they are for
package listing

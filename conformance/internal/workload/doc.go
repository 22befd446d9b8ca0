// Package workload runs seeded, mixed clients against a server or a cluster, records their history, and turns a finding
// of package history into the failure of a scenario.
//
// There are three kinds of clients. The first two share four connections, which follow the active node:
//
//   - Contenders (contenders.go) compete for a few keys all the time. They wait, give up, renew, release early or late,
//     and let leases expire.
//   - The holder (holder.go) holds thousands of keys, and gets further keys in every way that a lock can come about. It
//     doesn't renew these locks again, because a renewal would hide that a node has lost a lock. A few of its leases
//     are very long (verylong.go), and are released whatever becomes of the scenario (release.go).
//   - In a cluster, each node has a renewer (renewers.go), which never leaves that node.
//
// At a limit of the target, the clients hold fewer keys and go on (limit.go).
//
// The seed decides the choices of each client, and its keys, values and durations (inputs.go). It can't decide the timing
// of the machine. Former holders go on sending requests (late.go). The steps tell the workload of their faults (faults.go).
//
// The connections (connection.go) write nothing to the transcript. A failure (verdict.go) shows the seed and a proof
// (proof.go). Without a quorum, a node that stalls may cost locks (stalls.go), so such a failure is no verdict.
package workload

// Package sim runs whole clusters in one process from one seed: the real
// members of package cluster or of package quorum with real lock tables, logs and outboxes,
// in virtual time, on a network and disks that fail, with clients that do what
// clients do at their worst. After every step it checks what must hold, and in
// the end that a cluster that is left alone comes to rest. The same seed gives
// the same run, event by event.
//
//   - sim.go: a run from its first event to its last
//   - plan.go: what a run is made of, drawn from its seed
//   - queue.go, journal.go: virtual time, and what is written down
//   - net.go, link.go: hosts, pipes and cuts; connections between nodes
//   - node.go, disk.go: a node, its processes, and what survives them
//   - store.go: what a process has only in sync mode: the writes and flushes of its table
//   - quorum.go: what a process has only in quorum mode
//   - table.go, session.go: the lock table, and clients as a node sees them
//   - answers.go: the way of an answer through the outbox of its session
//   - admission.go, accounts.go: limits and handoffs; accounts and their reload
//   - client.go: clients
//   - faults.go, syncfaults.go, quorumfaults.go: what goes wrong
//   - shutout.go: a node whose cluster secret is removed, in the runs that name this fault
//   - lists.go: an operator who changes the list of peers, and slips
//   - sickness.go: faults that last, such as repeated stalls and lost packets
//   - start.go, clock.go: a network that comes up late, and a clock that is slow at the start
//   - check.go, order.go, ages.go: what must hold all the time
//   - admissioncheck.go: which requests must be refused, which must not, and whose each grant is
//   - quorumcheck.go: what must hold in quorum mode, whatever fails
//   - volumes.go: volumes of different sizes, what fills them, and when new locks must be refused
//   - shortage.go: disks without space or inodes in sync mode, and that renewals go on meanwhile
//   - restored.go: a table that is restored from a snapshot must be its original
//   - history.go: what must hold for the history and the audit log
//   - value.go: clients that watch and finish, and what must hold for values and records
//   - lifeline.go, renewal.go: clients that exit; soft breaks, and the max-hold of accounts
//   - frozen.go: clients that freeze with several requests, and which ones a node must pass over
//   - copies.go, sleepers.go: when a node without a quorum may drop a grant; locks and permits that nobody renews
//   - merges.go: what must hold for the offers and the log lines of a merge
//   - confirmed.go: what a new active node must have of its standbys in sync mode
//   - kept.go, causes.go: sync mode loses no confirmed change, except for a few causes
//   - downtime.go, waits.go: what becomes of a stored lease; which node may wait for its peers
//   - foreign.go: the table of another installation, and which node may exit because of its table
//   - lateness.go, standstill.go: how late a lease may end, and for how long clients may stand still
//   - service.go: how soon a cluster without a fault serves again
//   - partition.go: what must hold in addition where nothing fails but links
//   - settle.go: what must hold in the end
//   - mutant.go: rules broken on purpose, to prove that the checks notice
//
// The tests of this package also lead the same cluster through chosen faults: see world_test.go. The long runs
// without faults are in longrun_test.go.
package sim

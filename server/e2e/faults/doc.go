// Package faults is the fault test. It runs clusters of real stiled processes through seeded
// faults, while callers use every way in. It also attacks the holder's own process: see holders_test.go.
// docs/internals/testing.md says how to run it.
//
// Package rig supplies the processes and the links between them. The packages in internal are:
//
//   - callers: the wire, HTTP, stile, the clients through their testees, Go's Resume, and a probe that measures standstills
//   - disk: a model of a file system, ext4 and xfs, which lose what was not synced when the power is cut; the model can also be slow, full or failing
//   - names: a DNS server that can fail or be slow
//   - judge: the checker, which compares what the callers saw with the guarantees
package faults

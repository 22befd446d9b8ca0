// Package e2e tests the real stiled from outside: its tests build the binary,
// start it on loopback, and talk to it over raw sockets, signals and files.
//
//   - harness_test.go: building, starting, stopping; a client by hand
//   - sys_linux_test.go: what only Linux tells of a process and a socket
//   - profiles_test.go: the profiles that a node lists on this system
//   - race_test.go, norace_test.go: whether the race detector is on
//   - restart_test.go: what a start needs, and what outlives a kill
//   - stop_test.go: signals
//   - stuck_test.go: a node whose main loop stands still
//   - testserver_test.go: stiled test-server
//   - settings_test.go: exit statuses and messages
//   - time_test.go: leases and waits, never early
//   - queue_test.go: many waiters, and those who leave
//   - values_test.go: odd numbers, keys and tokens
//   - limits_test.go: floods, strangers, and those who do not read
//   - room_test.go: limits on locks, waiters and memory
//   - stored_test.go: what the default mode keeps, and for which peers a node waits
//   - comeback_linux_test.go: an active node that restarts beside a dead peer
//   - tablefiles_test.go: a stored table that is damaged, or of another mode
//   - toquorum_test.go: the change from sync mode to quorum mode, with its locks
//   - fulldisk_linux_test.go: the default mode on a small or full volume
//   - faultydisk_linux_test.go, diskfaults_linux_test.go: disks that fail, hang or lack features
//   - quorum_test.go, disk_test.go: quorum mode, and logs that lose data
//   - repair_test.go: the advice for a log that does not fit, and a repair that is repeated
//   - volume_linux_test.go: a log on a volume of its own
//   - owner_linux_test.go: who owns the files of a node that runs as root
//   - statedir_test.go: the list of a node's files in docs/configuration.md
//   - addressspace_linux_test.go: a node under ulimit -v
//   - proxytimeout_test.go: a PROXY header that comes late
//   - admin_test.go, check_test.go, proxy_test.go: the admin port and its probes
//   - clock_test.go: the repair in docs/troubleshooting.md after a clock was far ahead
//   - log_test.go: a log that nobody reads
//   - tls_test.go: certificates and secrets, reloaded on SIGHUP
//   - forgotten_test.go: a node that has missed a change of a setting or a file
//   - removedca_test.go: the connections of clients whose CA was removed
//   - fips_test.go: a node with GODEBUG=fips140=only
//   - hostile_test.go: random and mutated input, and no descriptors left
//   - vanish_test.go: a machine that vanishes without a word
//
// The packages below this one test more of stiled:
//
//   - cluster: clusters, the HTTP API, upgrades, and the stored directories of each release
//   - goclient: a node with the Go client
//   - procedures: the manual's steps that change a cluster
//   - faults: faults that are drawn from a seed, with the clients of all languages
//
// What a scenario in features/server checks is not repeated here.
//
// Nothing here needs luck with time: "not before" is exact, "at the latest"
// is generous, and how late things were is printed with -v.
package e2e

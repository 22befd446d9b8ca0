// Package setup is `stile setup`. It keeps a cluster's CA, secrets, settings and URLs in one directory, and says which
// steps bring a change to the machines. It connects to nothing.
//
// Operators may edit the files, both in the directory and on the nodes. So a command changes only the files, and the entries
// of YAML files, that it is about, and its steps install only those (files/installer.sh).
//
//   - create.go, account.go, renew.go, nodes.go: the four commands
//   - nodesteps.go: the procedures of docs/cluster.md as steps
//   - steps.go, machines.go: how steps are printed, and their commands for systemd or for one laptop
//   - directory.go: reading the directory, and changing it as a whole
//   - cluster.go, node.go: the list of nodes
//   - settings.go, entries.go, certificates.go, url.go, prometheus.go: the content of the files
package setup

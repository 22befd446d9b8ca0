// Package rig runs clusters of real stiled processes on loopback, injects process
// and network faults, and measures what clients see. All Go tests start stiled with it:
// those that need no Cluster with Serve.
//
// Nodes are counted from 1, in the order of priority; 0 stands for the clients.
// Node i listens on 127.0.1.i and dials its peers from that address. With relays,
// each node advertises a proxy in front of it. The relay identifies callers by
// their source address, so it can cut or delay each direction of each link.
//
// The package doesn't import testing, because programs use it too.
package rig

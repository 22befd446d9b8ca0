// Package cluster tests clusters of real stiled processes on loopback: how they
// start, which node is active, and what clients see when processes and networks
// fail. Package rig runs the clusters, and package history checks the results.
// The test that draws its faults from a seed is in package faults, and
// package procedures follows the manual's steps that change a cluster.
package cluster

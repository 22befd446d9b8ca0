// Package goclient tests the real stiled with the real Go client, over TCP on
// loopback.
package goclient

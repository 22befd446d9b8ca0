// Package durable has a mutex for mutants that sleep while they hold it. A goroutine
// that waits for a sync.Mutex keeps the virtual time of testing/synctest from advancing.
package durable

import "sync"

// Mutex is like sync.Mutex.
type Mutex struct {
	once sync.Once
	held chan struct{}
}

// Lock waits for the mutex, and takes it.
func (m *Mutex) Lock() {
	m.once.Do(func() { m.held = make(chan struct{}, 1) })
	m.held <- struct{}{}
}

// Unlock frees the mutex.
func (m *Mutex) Unlock() { <-m.held }

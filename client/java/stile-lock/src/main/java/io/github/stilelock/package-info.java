// This folder is the public API. Below it, internal/machine has the rules of the protocol, and
// internal/driver has the I/O.
//
// - Stile: the calls of a client
// - StileBuilder, Setup, DefaultName: its settings (SPEC.md 13.1)
// - Environment, Misspellings: the settings from environment variables (13.26)
// - Url, Servers: the addresses, or a URL with the secret and the CAs (13.36)
// - Pem, SecretFile, UrlFile, Reloaded: credentials from files
// - Keys: keyOf (13.19)
// - LockOptions: how to acquire and hold a lock
// - StileLock, LockGroup: a held lock, and several of them (13.21)
// - LockView: a key as a java.util.concurrent.locks.Lock
// - LockedCallable, LockedRunnable: work under a lock
// - BlockEnd, AsyncBlock, Interrupter: how a block ends, and how it learns of a loss (13.32)
// - LazyResults: work that would run only after its lock was released (13.33)
// - Every, OnceJob, OnceResult: a job that runs once per period (13.23)
// - LeaderBackoff: the pause of a candidate for leadership
// - LeaderWork: the warning for a leader's work that returns at once (13.33)
// - Holder, Watch: who holds a key (13.20)
// - StileEvent, Hook: what the hook for events receives, and who calls it (13.34)
// - StileException and the other exceptions: why calls fail (13.14)

/**
 * Distributed locks with fair queues and fencing tokens. Start with {@link
 * io.github.stilelock.Stile}.
 */
@NullMarked
package io.github.stilelock;

import org.jspecify.annotations.NullMarked;

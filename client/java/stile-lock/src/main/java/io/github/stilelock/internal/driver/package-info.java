/**
 * Runs the machine with sockets, threads and a clock. Of the public API, this package uses only
 * exceptions. The numbers are clauses of SPEC.md.
 *
 * <ul>
 *   <li>{@code Driver}: the I/O thread, the way into the machine, and closing (13.31)
 *   <li>{@code Futures}: the result of a call, for a caller that waits
 *   <li>{@code Waits}: a wait that runs no other task of a pool (13.6)
 *   <li>{@code Stack}: keeps a caller's stack overflow out of the machine (13.34)
 *   <li>{@code Completions}: the results of a step, until they have reached their callers
 *   <li>{@code Breakdown}: tells all holders and calls that the client has failed (13.34)
 *   <li>{@code Workers}: the threads for work that may block
 *   <li>{@code Handle}: tells the program of a loss, and notices a lock that it can't close any
 *       more
 *   <li>{@code Listener}: one action for a loss
 *   <li>{@code Overrun}: the warning of work that goes on after its loss (13.32)
 *   <li>{@code Blocks}: lets the Spring starter warn of a block in a transaction
 *   <li>{@code RealTime}: the wall clock and the sleeps of a job that runs once per period (13.23)
 *   <li>{@code Sockets}: the sockets behind the machine's connections
 *   <li>{@code Dialer}: the secret, DNS, TCP and TLS before a hello (13.2)
 *   <li>{@code Plaintext}: no secret in clear text beyond loopback (13.35)
 *   <li>{@code Transport}: one TCP connection
 *   <li>{@code TlsTransport}: one TLS connection (11.7)
 *   <li>{@code Lifelines}: all lifelines, and the grants that must outlive the process (13.29)
 *   <li>{@code Lifeline}: the lifeline to one address (13.29)
 *   <li>{@code Log}: who writes which line, and the lines that are dropped (13.34)
 *   <li>{@code Queue}: a thread that calls the user's logger or hook (13.34)
 * </ul>
 */
@NullMarked
package io.github.stilelock.internal.driver;

import org.jspecify.annotations.NullMarked;

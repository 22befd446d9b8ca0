/**
 * The implementation, which may change in any release. Instants and durations are nanoseconds
 * unless their name says otherwise.
 *
 * <ul>
 *   <li>{@code machine}: the protocol, without I/O, threads or a clock
 *   <li>{@code driver}: the sockets, the threads and the clock that run the machine
 *   <li>{@code NoValuesYet}: the cause of a refusal that may pass (SPEC.md 13.20). It must stay in
 *       this package, because its name is part of a serialized {@code UnsupportedException}.
 * </ul>
 */
@NullMarked
package io.github.stilelock.internal;

import org.jspecify.annotations.NullMarked;

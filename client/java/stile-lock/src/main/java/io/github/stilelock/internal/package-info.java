/**
 * The implementation, which may change in any release. Instants and durations are nanoseconds
 * unless their name says otherwise.
 *
 * <ul>
 *   <li>{@code machine}: the protocol, without I/O, threads or a clock
 *   <li>{@code driver}: the sockets, the threads and the clock that run the machine
 * </ul>
 */
@NullMarked
package io.github.stilelock.internal;

import org.jspecify.annotations.NullMarked;

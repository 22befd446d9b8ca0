/**
 * The implementation, which may change in any release.
 *
 * <p>{@code Machine} and its parts are the protocol, without I/O, threads or a clock. {@code
 * Driver}, {@code Dialer} and {@code Transport} add those. Instants and durations are nanoseconds
 * unless their name says otherwise.
 */
@NullMarked
package io.github.stilelock.internal;

import org.jspecify.annotations.NullMarked;

/**
 * Distributed locks with fair queues and fencing tokens. Start with {@link
 * io.github.stilelock.Stile}.
 */
@NullMarked
package io.github.stilelock;

import org.jspecify.annotations.NullMarked;

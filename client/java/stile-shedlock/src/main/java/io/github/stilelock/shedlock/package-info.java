/** Runs ShedLock's scheduled tasks under Stile locks. */
@NullMarked
package io.github.stilelock.shedlock;

import org.jspecify.annotations.NullMarked;

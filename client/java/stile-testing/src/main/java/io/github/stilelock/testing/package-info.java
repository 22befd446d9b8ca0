/** A real Stile server for tests. Begin with {@link io.github.stilelock.testing.StileTest}. */
@NullMarked
package io.github.stilelock.testing;

import org.jspecify.annotations.NullMarked;

@NullMarked
package io.github.stilelock.internal.machine;

import org.jspecify.annotations.NullMarked;

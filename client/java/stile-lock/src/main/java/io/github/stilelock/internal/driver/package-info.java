@NullMarked
package io.github.stilelock.internal.driver;

import org.jspecify.annotations.NullMarked;

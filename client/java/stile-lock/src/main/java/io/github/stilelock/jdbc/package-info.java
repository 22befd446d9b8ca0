/** Checks fencing tokens in a database. */
@NullMarked
package io.github.stilelock.jdbc;

import org.jspecify.annotations.NullMarked;

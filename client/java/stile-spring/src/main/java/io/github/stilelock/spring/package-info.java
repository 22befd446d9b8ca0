/** Stile for Spring Integration and Spring Boot. */
@NullMarked
package io.github.stilelock.spring;

import org.jspecify.annotations.NullMarked;

package io.github.stilelock.testing;

import java.lang.annotation.Documented;
import java.lang.annotation.ElementType;
import java.lang.annotation.Inherited;
import java.lang.annotation.Retention;
import java.lang.annotation.RetentionPolicy;
import java.lang.annotation.Target;
import org.junit.jupiter.api.extension.ExtendWith;

/**
 * Gives the tests of a JUnit 5 or 6 class, and of its nested classes, a {@link TestServer} as a
 * parameter.
 *
 * <p>Each test gets a server of its own, which its {@code @BeforeEach} and {@code @AfterEach}
 * methods share. If the constructor or a {@code @BeforeAll} method asks for the server, the whole
 * class shares one.
 *
 * <p><b>In a Spring test</b> the server is a bean, and {@code stile.addresses} has its addresses.
 * The context does not see {@code STILE_*} variables. The server lives as long as the context,
 * which Spring shares among all classes with the same configuration: a test that leaves a node down
 * or a key held needs {@code @DirtiesContext}.
 */
@Target(ElementType.TYPE)
@Retention(RetentionPolicy.RUNTIME)
@Documented
@Inherited
@ExtendWith(StileExtension.class)
public @interface StileTest {
  /** Returns the number of nodes. */
  int nodes() default 1;

  /** Returns flags of {@code stiled}, such as {@code "--default-lease=2s"}. */
  String[] flags() default {};
}

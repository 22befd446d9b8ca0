package io.github.stilelock.spring;

import io.github.stilelock.Stile;
import io.github.stilelock.internal.driver.Driver;
import org.springframework.test.util.ReflectionTestUtils;

/** Makes a client fail, as a full heap would: SPEC.md 13.34. */
final class Faults {
  private Faults() {}

  static void breakClient(Stile client, RuntimeException cause) {
    var driver = (Driver) ReflectionTestUtils.getField(client, "driver");
    driver.execute(now -> {
      throw cause;
    });
  }
}

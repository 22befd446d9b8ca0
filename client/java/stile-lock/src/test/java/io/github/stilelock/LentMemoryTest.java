package io.github.stilelock;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import java.util.ArrayList;
import java.util.Arrays;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import org.junit.jupiter.api.Test;

/** After a call has returned, the client depends on no memory that the caller can change. */
class LentMemoryTest extends WithServer {
  @Test
  void valueIsCopiedOnItsWayInAndOut() throws Exception {
    byte[] value = "mine".getBytes(UTF_8);
    LockOptions options = DEFAULTS.withValue(value);
    Arrays.fill(value, (byte) 'x');
    try (StileLock lock = locks.acquire("door", options)) {
      Holder holder = locks.holder(lock.key()).orElseThrow();
      Arrays.fill(holder.valueBytes(), (byte) 'x');
      assertThat(holder.value()).isEqualTo("mine");
    }
  }

  @Test
  void groupKeepsItsOwnKeys() throws Exception {
    var keys = new ArrayList<>(List.of("a", "b"));
    LockGroup group = locks.acquireAll(keys, DEFAULTS);
    keys.set(0, "c");
    assertThatThrownBy(group.locks()::clear).isInstanceOf(UnsupportedOperationException.class);
    assertThat(group.locks()).containsOnlyKeys("a", "b");
    group.release();
    assertThat(List.of("a", "b")).noneMatch(node::isHeld);
  }

  @Test
  void variablesAndBuilderCountAsOfTheirCalls() throws Exception {
    var variables = new HashMap<>(Map.of("STILE_ADDRS", node.addresses(), "STILE_NAME", "first"));
    StileBuilder builder = Stile.fromEnv(variables).retryFor(HOUR);
    variables.clear();
    try (Stile client = builder.connect()) {
      builder.name("second").tls();
      try (Stile sibling = client.newClient();
          StileLock lock = sibling.acquire("door")) {
        assertThat(locks.holder(lock.key()).orElseThrow().by()).contains("first");
      }
    }
  }
}

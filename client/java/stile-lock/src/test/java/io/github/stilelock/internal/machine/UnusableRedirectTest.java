package io.github.stilelock.internal.machine;

import static org.assertj.core.api.Assertions.assertThat;

import io.github.stilelock.NoActiveException;
import org.junit.jupiter.api.Test;

/** The words of SPEC.md 13.9. */
class UnusableRedirectTest {
  private static final String TARGET = "10.0.0.2:5625";
  private final World world = new World(1);
  private final World.Server target = world.servers.get(1);

  private String errorAfterRedirectTo(String address) {
    world.servers.get(0).answer("A", "M A door " + address);
    Acquire acquire = world.start(new Terms("door", Wire.NO_LIMIT, 30_000, 1, false, false));
    world.run(11_000);
    Throwable error = World.failure(acquire.result);
    assertThat(error).isInstanceOf(NoActiveException.class);
    return error.getMessage();
  }

  private void assertExplained(String address, String why) {
    assertThat(errorAfterRedirectTo(address))
        .contains("redirects to " + address + ", but the client can't use that redirect: " + why)
        .contains(
            ". If clients can't reach each node directly, connect them to stiled --listen-forward");
  }

  @Test
  void unreachable() {
    target.crash();
    assertExplained(TARGET, "there is no connection to that address");
  }

  @Test
  void notFollowed() {
    assertExplained("127.0.0.1:5625", "it is a loopback address of another machine");
  }

  @Test
  void secretWithheld() {
    target.answer("H", "E H 1 unauthorized");
    assertExplained(
        TARGET, "without TLS, the secret is sent only to addresses that the client was given");
  }

  @Test
  void redirectThatLeadsToAServerIsNotBlamed() {
    target.answer("A", "E A door no-active");
    assertThat(errorAfterRedirectTo(TARGET)).doesNotContain("--listen-forward");
  }
}

package io.github.stilelock.testing;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import java.util.HashSet;
import java.util.Set;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Nested;
import org.junit.jupiter.api.RepeatedTest;
import org.junit.jupiter.api.Test;

@StileTest(flags = "--max-lease=77s")
class StileExtensionTest {
  private static final Set<TestServer> SEEN = new HashSet<>();

  private TestServer prepared;

  @BeforeEach
  void prepare(TestServer server) {
    prepared = server;
    SEEN.add(server);
  }

  @AfterAll
  static void allAreClosed() {
    assertThat(SEEN)
        .isNotEmpty()
        .allSatisfy(server -> assertThatThrownBy(server::active).hasMessageContaining("closed"));
  }

  @RepeatedTest(2)
  void eachTestHasItsOwnServer(TestServer server) throws Exception {
    assertThat(server).isSameAs(prepared);
    assertThat(Peer.ask(server.addresses(), "A door -1 600")).startsWith("A door ");
  }

  @Test
  void needsNoSpring() {
    assertThatThrownBy(() -> Class.forName("org.springframework.core.SpringVersion"))
        .isInstanceOf(ClassNotFoundException.class);
  }

  @Nested
  class WithTheOuterSettings {
    @Test
    void flagsApply(TestServer server) throws Exception {
      assertThat(Peer.ask(server.addresses(), "A door -1 600")).endsWith(" 77");
    }
  }

  @Nested
  @StileTest(nodes = 2)
  class WithOneServerForTheClass {
    private static TestServer shared;

    @BeforeAll
    static void share(TestServer server) {
      shared = server;
    }

    @RepeatedTest(2)
    void testsShareIt(TestServer server) {
      assertThat(server).isSameAs(shared);
      assertThat(server.addresses().split(",")).hasSize(2);
    }
  }
}

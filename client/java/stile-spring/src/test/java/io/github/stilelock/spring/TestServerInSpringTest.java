package io.github.stilelock.spring;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.github.stilelock.Stile;
import io.github.stilelock.StileLock;
import io.github.stilelock.testing.StileTest;
import io.github.stilelock.testing.TestServer;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.ClassOrderer;
import org.junit.jupiter.api.Nested;
import org.junit.jupiter.api.Order;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.TestClassOrder;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.boot.test.context.SpringBootTest;
import org.springframework.core.env.Environment;
import org.springframework.test.annotation.DirtiesContext;
import org.springframework.test.context.ContextConfiguration;

@StileTest
@ContextConfiguration(classes = StileAutoConfiguration.class)
@SpringBootTest(properties = "stile.retry-for=60s")
@TestClassOrder(ClassOrderer.OrderAnnotation.class)
class TestServerInSpringTest {
  private static TestServer first;

  @BeforeAll
  static void remember(TestServer server) {
    first = server;
  }

  private static void assertConnected(Stile client, TestServer server) throws Exception {
    StileLock lock = client.acquire("door");
    assertThat(server.isHeld("door")).isTrue();
    lock.release();
  }

  @Test
  void variablesHaveNoEffect(@Autowired Environment environment) {
    assertThat(System.getenv("STILE_NAME")).as("set by the POM").isEqualTo("production");
    assertThat(environment.getProperty("stile.name")).isNull();
    assertThat(environment.getProperty("PATH")).isNotEmpty();
  }

  @Nested
  @Order(1)
  class WithTheCachedContext {
    @Test
    void sharesTheServer(@Autowired TestServer autowired, TestServer plain) {
      assertThat(autowired).isSameAs(plain).isSameAs(first);
    }
  }

  @Nested
  @Order(2)
  @DirtiesContext
  class AfterAnotherClass {
    @Test
    void serverStillRuns(@Autowired Stile client) throws Exception {
      assertConnected(client, first);
    }
  }

  @Nested
  @Order(3)
  @StileTest(nodes = 2)
  class WithOtherSettings {
    @Test
    void eachContextHasItsOwnServer(@Autowired Stile client, TestServer server) throws Exception {
      assertThatThrownBy(first::active).hasMessageContaining("closed");
      assertThat(server.addresses().split(",")).hasSize(2);
      assertConnected(client, server);
    }
  }
}

package io.github.stilelock.spring;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.springframework.core.env.StandardEnvironment.SYSTEM_ENVIRONMENT_PROPERTY_SOURCE_NAME;

import io.github.stilelock.Stile;
import io.github.stilelock.testing.TestCertificate;
import io.github.stilelock.testing.TestServer;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.springframework.boot.autoconfigure.AutoConfigurations;
import org.springframework.boot.test.context.runner.ApplicationContextRunner;
import org.springframework.core.env.MapPropertySource;
import org.springframework.core.env.SystemEnvironmentPropertySource;

/** The starter reads the variables of SPEC.md 13.26. */
class VariablesTest {
  private static ApplicationContextRunner with(Map<String, Object> variables) {
    String name = SYSTEM_ENVIRONMENT_PROPERTY_SOURCE_NAME;
    var source = new SystemEnvironmentPropertySource(name, variables);
    return new ApplicationContextRunner()
        .withConfiguration(AutoConfigurations.of(StileAutoConfiguration.class))
        .withInitializer(
            context -> context.getEnvironment().getPropertySources().replace(name, source));
  }

  private static void assertLocks(ApplicationContextRunner runner) {
    runner.run(context ->
        assertThat(context.getBean(Stile.class).acquire("door")).satisfies(lock -> lock.release()));
  }

  @Test
  void variablesAloneGiveMutualTlsAndPropertiesWin(@TempDir Path directory) throws Exception {
    var tls = TestCertificate.create(directory);
    Path secret = Files.writeString(directory.resolve("secret"), "open-sesame\n");
    try (TestServer node =
        tls.startNode("--tls-client-ca=" + tls.certificate(), "--secret-file=" + secret)) {
      var variables = new HashMap<String, Object>();
      variables.put("STILE_ADDRS", node.addresses());
      variables.put("STILE_SECRET_FILE", secret.toString());
      variables.put("STILE_TLS_CA", tls.certificate().toString());
      variables.put("STILE_TLS_CERT", tls.certificate().toString());
      variables.put("STILE_TLS_KEY", tls.key().toString());
      variables.put("STILE_RETRY_FOR", "1m30s");
      var file = new MapPropertySource("file", Map.of("stile.retry-for", "60s"));
      assertLocks(
          with(variables)
              .withInitializer(
                  context -> context.getEnvironment().getPropertySources().addLast(file)));

      variables.put("STILE_ADDRS", "not an address");
      variables.put("STILE_SECRET_FILE", "absent");
      variables.put("STILE_RETRY_FOR", "PT1M");
      assertLocks(
          with(variables)
              .withPropertyValues(
                  "stile.addresses=" + node.addresses(),
                  "stile.secret-file=" + secret,
                  "stile.tls=true"));
    }
  }

  @Test
  void plaintextComesFromThePropertyOrTheVariable() {
    // The system refuses a TCP connection to a multicast address, so no packet leaves.
    String[] properties = {"stile.addresses=224.0.0.1:5625", "stile.secret=sesame"};
    var without = with(Map.of()).withPropertyValues(properties);
    var byVariable = with(Map.of("STILE_PLAINTEXT", "yes")).withPropertyValues(properties);
    assertFails(without, "is skipped");
    assertFails(without.withPropertyValues("stile.plaintext=true"), "could be reached");
    assertFails(byVariable, "could be reached");
    assertFails(byVariable.withPropertyValues("stile.plaintext=false"), "is skipped");
  }

  private static void assertFails(ApplicationContextRunner runner, String reason) {
    runner.run(context ->
        assertThatThrownBy(() -> context.getBean(Stile.class).acquire("door"))
            .hasMessageContaining(reason));
  }

  @Test
  void invalidVariableStopsTheStart() {
    for (String name : new String[] {"STILE_TLS_CA", "STILE_TLS_KEY", "STILE_RETRY_FOR"}) {
      with(Map.of("STILE_ADDRS", "127.0.0.1:1", name, "nonsense"))
          .run(context -> assertThat(context).getFailure().hasMessageContaining(name));
    }
  }

  @Test
  void blankOrMisspeltAddressesStopTheStartUnlessThePropertyIsSet() {
    try (var node = new TestServer()) {
      for (String name : List.of("STILE_ADDRS", "STILE_ADRS", "STILE_ADDRESS")) {
        var runner = with(Map.of(name, " "));
        runner.run(context ->
            assertThat(context)
                .getFailure()
                .hasMessageContainingAll(name + " is set", "STILE_ADDRS"));
        assertLocks(runner.withPropertyValues("stile.addresses=" + node.addresses()));
      }
      assertLocks(with(Map.of("STILE_ADDRESSES", node.addresses())));
    }
    with(Map.of("STILE_ADDRESSES", ""))
        .run(context -> assertThat(context).getFailure().hasMessageContaining("stile.addresses"));
  }

  @Test
  void onlyMisspeltVariablesAreReported() {
    try (var node = new TestServer();
        var warnings = new Warnings("the environment variable")) {
      Map<String, Object> variables =
          Map.of(
              "STILE_ADDRESSES", node.addresses(),
              "STILE_SECRET", "open-sesame",
              "STILE_RETRYFOR", "60s",
              "STILE_FASTRELEASE", "true",
              "STILE_CONNECT_TIMEOUT", "5s",
              "STILE_TLSCA", "ca.pem");
      with(variables).run(context -> assertThat(context).hasNotFailed());
      assertThat(warnings.lines).singleElement().asString().contains("STILE_TLSCA", "STILE_TLS_CA");
    }
  }
}

package io.github.stilelock.spring;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.assertj.core.util.Throwables.getStackTrace;
import static org.awaitility.Awaitility.await;
import static org.springframework.core.env.StandardEnvironment.SYSTEM_ENVIRONMENT_PROPERTY_SOURCE_NAME;

import io.github.stilelock.Stile;
import io.github.stilelock.testing.TestCertificate;
import io.github.stilelock.testing.TestServer;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.ExtendWith;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.WebApplicationType;
import org.springframework.boot.autoconfigure.ImportAutoConfiguration;
import org.springframework.boot.autoconfigure.ssl.SslAutoConfiguration;
import org.springframework.boot.test.system.CapturedOutput;
import org.springframework.boot.test.system.OutputCaptureExtension;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.core.env.StandardEnvironment;
import org.springframework.core.env.SystemEnvironmentPropertySource;
import org.springframework.core.io.support.SpringFactoriesLoader;
import org.springframework.test.context.ContextCustomizerFactory;

/** A whole application with a URL: SPEC.md 13.36. */
class UrlTest {
  private static TestCertificate right;
  private static TestCertificate wrong;
  private static TestServer node;

  @ImportAutoConfiguration({SslAutoConfiguration.class, StileAutoConfiguration.class})
  static class Application {}

  @BeforeAll
  static void startNode(@TempDir Path one, @TempDir Path two) throws Exception {
    right = TestCertificate.create(one);
    wrong = TestCertificate.create(two);
    node =
        right.startNode("--secret-file=" + Files.writeString(one.resolve("secret"), "hunter2,x"));
  }

  @AfterAll
  static void stopNode() {
    node.close();
  }

  /** Each part of the URL has a comma, at which Boot splits a list. */
  private static String url(TestCertificate ca) throws Exception {
    return "stiles://hunter2,x@%s,%1$s?ca=%s,%s"
        .formatted(node.addresses(), wrong.inUrl(), ca.inUrl());
  }

  private static SpringApplication with(Map<String, Object> variables) {
    String name = SYSTEM_ENVIRONMENT_PROPERTY_SOURCE_NAME;
    var environment = new StandardEnvironment();
    environment
        .getPropertySources()
        .replace(name, new SystemEnvironmentPropertySource(name, variables));
    var application = new SpringApplication(Application.class);
    application.setWebApplicationType(WebApplicationType.NONE);
    application.setEnvironment(environment);
    application.setDefaultProperties(Map.of("stile.retry-for", "60s"));
    return application;
  }

  private static void assertLocks(SpringApplication application, String... arguments)
      throws Exception {
    try (ConfigurableApplicationContext context = application.run(arguments)) {
      context.getBean(Stile.class).acquire("door").release();
      assertThat(context.getBean(StileProperties.class).toString()).doesNotContain("hunter2");
    }
  }

  @Test
  void eachWayToGiveTheUrlIsEnough(@TempDir Path directory) throws Exception {
    Path file = Files.writeString(directory.resolve("url"), url(right));
    assertLocks(with(Map.of("STILE_URL", url(right))));
    assertLocks(with(Map.of("STILE_URL_FILE", file.toString())));
    assertLocks(with(Map.of("STILE_URL", "malformed")), "--stile.addresses=" + url(right));
  }

  @Test
  void propertiesKeepTheTlsAndTheSecretOfTheUrl() throws Exception {
    for (String argument :
        List.of("--stile.tls=true", "--stile.tls=false", "--stile.addresses=" + node.addresses())) {
      assertLocks(with(Map.of("STILE_URL", url(right))), argument);
    }
  }

  @Test
  void trustStoreOfABundleReplacesTheCas() throws Exception {
    String trust = "--spring.ssl.bundle.pem.own.truststore.certificate=file:";
    assertLocks(
        with(Map.of("STILE_URL", url(wrong))),
        "--stile.ssl-bundle=own",
        trust + right.certificate());
    String[] arguments = {
      "--stile.ssl-bundle=own", trust + wrong.certificate(), "--stile.retry-for=0s"
    };
    try (var context = with(Map.of("STILE_URL", url(right))).run(arguments)) {
      await()
          .atMost(Duration.ofSeconds(60))
          .untilAsserted(() ->
              assertThatThrownBy(() -> context.getBean(Stile.class).acquire("door"))
                  .hasMessageContaining("TLS handshake failed"));
    }
  }

  @Test
  void bundleWithOnlyAClientCertificateKeepsTheCas() throws Exception {
    try (TestServer mutual = right.startNode("--tls-client-ca=" + right.certificate())) {
      assertLocks(
          with(Map.of("STILE_URL", "stiles://" + mutual.addresses() + "?ca=" + right.inUrl())),
          "--stile.ssl-bundle=own",
          "--spring.ssl.bundle.pem.own.keystore.certificate=file:" + right.certificate(),
          "--spring.ssl.bundle.pem.own.keystore.private-key=file:" + right.key());
    }
  }

  @Test
  void testServerWinsOverBothVariables() throws Exception {
    ContextCustomizerFactory support =
        SpringFactoriesLoader.loadFactories(ContextCustomizerFactory.class, null).stream()
            .filter(factory -> factory.getClass().getPackage() == TestServer.class.getPackage())
            .findFirst()
            .orElseThrow();
    var customizer = support.createContextCustomizer(TestServerInSpringTest.class, List.of());
    SpringApplication application =
        with(Map.of("STILE_URL", url(right), "STILE_URL_FILE", "absent"));
    application.addInitializers(context -> customizer.customizeContext(context, null));
    try (var context = application.run();
        var _ = context.getBean(Stile.class).acquire("door")) {
      assertThat(context.getBean(TestServer.class).isHeld("door")).isTrue();
    }
  }

  @ParameterizedTest
  @ExtendWith(OutputCaptureExtension.class)
  @CsvSource(
      delimiter = '|',
      textBlock =
          """
          STILE_URL=stiles:/hunter2@a                                      | STILE_URL: invalid URL
          STILE_URL_FILE=stiles://hunter2@a                                | STILE_URL_FILE: cannot read
          STILE_TLS=stiles://hunter2@a                                     | under 'stile.tls'
          STILE_ADDRS=127.0.0.1:1 STILE_RETRY_FOR=stiles://hunter2@a       | STILE_RETRY_FOR
          STILE_ADDRS=127.0.0.1:1 STILE_SECRET_FILE=stiles://hunter2@a     | cannot read the secret file
          STILE_ADDRS=127.0.0.1:1 STILE_NAME=stiles://hunter2@a            | invalid name
          --stile.addresses=stiles://hunter2,x@a,,b                        | invalid URL
          --stile.addresses[0]=stiles://hunter2@a --stile.addresses[2]=hunter2@b | stile.addresses[2]
          --stile.url=stiles://hunter2@a                                   | Property: stile.url
          --stile.addresses=stiles://hunter2@a --stile.wrong=1             | Property: stile.wrong
          --stile.addresses=stiles://hunter2@a --stile.tls=maybe           | maybe
          --stile.addresses=stiles://hunter2@a --stile.secret=a --stile.secret-file=b | set only one
          --stile.max-hold=${OTHER} OTHER=stiles://hunter2@a               | under 'stile.max-hold'
          --stile.secret-file=https://hunter2@127.0.0.1:1                  | stile.secret-file
          --stile.ssl-bundle=stiles://hunter2@a                            | stile.ssl-bundle is a URL
          """)
  void failedStartShowsNoSecret(String settings, String expected, CapturedOutput output) {
    var variables = new HashMap<String, Object>();
    var arguments = new ArrayList<String>();
    for (String setting : settings.split(" ")) {
      if (setting.startsWith("--")) {
        arguments.add(setting);
      } else {
        variables.put(setting.split("=")[0], setting.split("=")[1]);
      }
    }
    assertThatThrownBy(() -> with(variables).run(arguments.toArray(String[]::new)))
        .satisfies(e ->
            assertThat(output.getAll() + getStackTrace(e))
                .contains(expected)
                .doesNotContain("hunter2"));
  }
}

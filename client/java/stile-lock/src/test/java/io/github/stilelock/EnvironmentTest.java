package io.github.stilelock;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.assertj.core.util.Throwables.getStackTrace;
import static org.awaitility.Awaitility.await;

import io.github.stilelock.internal.machine.Address;
import io.github.stilelock.testing.TestCertificate;
import io.github.stilelock.testing.TestServer;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Random;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.junit.jupiter.params.provider.ValueSource;

class EnvironmentTest {
  private static final String KEYS =
      """
      openssl genpkey -algorithm ec -pkeyopt ec_paramgen_curve:P-256 -out ec.key
      openssl ecparam -genkey -name secp384r1 -out sec1.key
      openssl genpkey -algorithm ed25519 -out ed25519.key
      openssl genrsa -out rsa.key 2048
      openssl rsa -in rsa.key -traditional -out pkcs1.key
      for k in ec sec1 ed25519 rsa pkcs1; do
        openssl req -x509 -key $k.key -out $k.pem -subj /CN=$k -CA cert.pem -CAkey key.pem \
          -addext basicConstraints=critical,CA:FALSE -addext extendedKeyUsage=clientAuth
      done
      openssl pkey -in ec.key -aes128 -passout pass:sesame -out encrypted.key
      printf '\\357\\273\\277' > joined.pem; cat ec.pem ec.key | tr '\\n' '\\r' >> joined.pem
      cp joined.pem joined.key
      head -c 300 cert.pem > cut.pem
      echo open-sesame > secret
      cat ec.key ec.pem > with-key.pem; cp with-key.pem with-key.key
      """;

  @TempDir static Path files;
  private static TestServer node;

  @BeforeAll
  static void startNode() throws Exception {
    var tls = TestCertificate.create(files);
    Process sh = new ProcessBuilder("sh", "-ec", KEYS).directory(files.toFile()).start();
    String errors = new String(sh.getErrorStream().readAllBytes(), UTF_8);
    assertThat(sh.waitFor()).as(errors).isZero();
    node = tls.startNode("--tls-client-ca=" + file("cert.pem"), "--secret-file=" + file("secret"));
  }

  @AfterAll
  static void stopNode() throws Exception {
    node.close();
  }

  private static String file(String name) {
    return files.resolve(name).toString();
  }

  private static Map<String, String> variables(String pair) {
    return new HashMap<>(
        Map.of(
            "STILE_ADDRS", node.addresses(),
            "STILE_SECRET_FILE", file("secret"),
            "STILE_TLS", "false",
            "STILE_TLS_CA", file("cert.pem"),
            "STILE_TLS_CERT", file(pair + ".pem"),
            "STILE_TLS_KEY", file(pair + ".key"),
            "STILE_NAME", "billing",
            "STILE_RETRY_FOR", "1m",
            "STILE_ADDRESS", "of the application"));
  }

  @ParameterizedTest
  @ValueSource(strings = {"ec", "sec1", "ed25519", "rsa", "pkcs1", "joined", "with-key"})
  void clientGetsALockWithEachFormatOfKey(String pair) throws Exception {
    try (Stile locks = Stile.fromEnv(variables(pair)).connect()) {
      locks.acquire(pair).release();
    }
  }

  @Test
  void filesMayHaveAByteOrderMarkAndCrlf(@TempDir Path saved) throws Exception {
    var variables = variables("ec");
    for (String name :
        List.of("STILE_SECRET_FILE", "STILE_TLS_CA", "STILE_TLS_CERT", "STILE_TLS_KEY")) {
      String text = Files.readString(Path.of(variables.get(name)));
      Path file = Files.writeString(saved.resolve(name), "\ufeff" + text.replace("\n", "\r\n"));
      variables.put(name, file.toString());
    }
    StileBuilder coded = Stile.fromEnv(variables).tls(saved.resolve("STILE_TLS_CA"));
    for (StileBuilder builder : List.of(Stile.fromEnv(variables), coded)) {
      try (Stile locks = builder.connect()) {
        locks.acquire("saved").release();
      }
    }
  }

  @Test
  void nameComesFromTheEnvironmentUnlessTheCodeHasOne() throws Exception {
    var wrong = variables("ec");
    wrong.put("STILE_SECRET_FILE", Files.writeString(files.resolve("wrong"), "wrong").toString());
    wrong.put("STILE_TLS_CA", file("rsa.pem"));
    StileBuilder own =
        Stile.fromEnv(wrong).name("own").secret("open-sesame").tls(files.resolve("cert.pem"));
    for (var entry : Map.of("billing", Stile.fromEnv(variables("ec")), "own", own).entrySet()) {
      try (Stile locks = entry.getValue().connect()) {
        locks.runOnce(entry.getKey(), Every.of(Duration.ofSeconds(60)), lock -> {});
        assertThat(locks.holder(entry.getKey()).orElseThrow().value())
            .endsWith("by=" + entry.getKey());
      }
    }
  }

  @Test
  void tlsMayBeOff() throws Exception {
    try (var plain = new TestServer();
        Stile locks =
            Stile.fromEnv(Map.of("STILE_ADDRS", plain.addresses(), "STILE_TLS", "off"))
                .retryFor(Duration.ofMinutes(1))
                .connect()) {
      assertThat(locks.holder("door")).isEmpty();
    }
  }

  @ParameterizedTest
  @CsvSource({"Yes", "on"})
  void tlsAloneTrustsOnlyTheJvm(String on) {
    try (Stile locks =
        Stile.fromEnv(Map.of("STILE_ADDRS", node.addresses(), "STILE_TLS", on)).connect()) {
      await()
          .atMost(Duration.ofSeconds(60))
          .untilAsserted(
              () -> assertThatThrownBy(() -> locks.acquire("door")).hasMessageContaining("PKIX"));
    }
  }

  @Test
  void filesAreReadAgainAndAnInvalidOneIsPassedOver() throws Exception {
    Path secret = Files.writeString(files.resolve("changing"), "outdated");
    var variables = variables("ec");
    variables.put("STILE_SECRET_FILE", secret.toString());
    var log = new Warnings();
    StileBuilder builder = Stile.fromEnv(variables).logger(log);
    for (String content : List.of("open-sesame", "")) {
      Files.writeString(secret, content);
      try (Stile locks = builder.connect()) {
        locks.acquire("reloaded").release();
      }
    }
    assertThat(log.messages).filteredOn(text -> text.contains("stay in force")).hasSize(1);
  }

  @ParameterizedTest
  @CsvSource({
    "STILE_SECRET, open-sesame, STILE_SECRET_FILE",
    "STILE_ADDRS, '', without a value",
    "STILE_ADDRS, ' ', without a value",
    "STILE_ADDRS, lock1:x, host:port",
    "STILE_NAME, a b, without spaces",
    "STILE_RETRY_FOR, 30, with a unit",
    "STILE_RETRY_FOR, -1s, with a unit",
    "STILE_RETRY_FOR, 9999999h, too long",
    "STILE_TLS, maybe, true or false",
    "STILE_TLS_CA, '', without a value",
    "STILE_TLS_CA, @secret, no certificate",
    "STILE_TLS_CA, @cut.pem, malformed",
    "STILE_TLS_CA, /dev/zero, 4 MiB",
    "STILE_TLS_KEY, ' ', go together",
    "STILE_TLS_KEY, @ec.pem, no private key",
    "STILE_TLS_KEY, @key.pem, is not the key",
    "STILE_TLS_KEY, @pkcs1.key, is not the key",
    "STILE_TLS_KEY, @encrypted.key, openssl pkey",
    "STILE_SECRET_FILE, @missing, cannot read"
  })
  void errorNamesTheVariable(String name, String value, String advice) {
    var variables = variables("ec");
    variables.put(name, value.startsWith("@") ? file(value.substring(1)) : value);
    assertThatThrownBy(() -> Stile.fromEnv(variables))
        .isInstanceOf(IllegalArgumentException.class)
        .hasMessageContainingAll(name, advice)
        .hasMessageNotContaining("sesame");
  }

  @ParameterizedTest
  @ValueSource(strings = {"STILE_SECRET_FILE", "STILE_TLS_CA", "STILE_TLS_CERT", "STILE_TLS_KEY"})
  void contentInPlaceOfAPathIsNotQuoted(String name) throws Exception {
    String key = Files.readString(files.resolve("ec.key"));
    for (String content : List.of("open-sesame", key + "open-sesame")) {
      var variables = variables("ec");
      variables.put(name, content);
      assertThatThrownBy(() -> Stile.fromEnv(variables))
          .isInstanceOf(IllegalArgumentException.class)
          .hasMessageContainingAll(name, "not its content")
          .satisfies(e -> assertThat(getStackTrace(e)).doesNotContain("sesame", "BEGIN"));
    }
  }

  @ParameterizedTest
  @CsvSource({"0, PT0S", "1h2m3.5s, PT1H2M3.5S", "+.5m, PT30S", "1ms2µs3ns, PT0.001002003S"})
  void durations(String text, Duration duration) {
    assertThat(Environment.duration(text)).isEqualTo(duration);
  }

  @ParameterizedTest
  @CsvSource({
    "lock1, lock1:5625",
    "10.0.0.1, 10.0.0.1:5625",
    "[::1], [::1]:5625",
    "::1, [::1]:5625",
    "::1:1, [::1:1]:5625",
    "[::1]:1, [::1]:1"
  })
  void hostWithoutAPort(String text, String address) {
    assertThat(Address.parse(text)).hasToString(address);
  }

  @Test
  void fuzzedInputIsReadOrRefused() throws Exception {
    var random = new Random(1);
    byte[] pem = Files.readAllBytes(files.resolve("joined.pem"));
    Path file = files.resolve("fuzzed");
    int refused = 0;
    for (int i = 0; i < 100; i++) {
      Files.write(file, mutate(pem, random));
      String duration = new String(mutate("1h2m3.5s".getBytes(UTF_8), random), UTF_8);
      for (Runnable parser :
          List.<Runnable>of(() -> Pem.identity(file, file), () -> Environment.duration(duration))) {
        try {
          parser.run();
        } catch (IllegalArgumentException e) {
          assertThat(e).isExactlyInstanceOf(IllegalArgumentException.class);
          refused++;
        }
      }
    }
    assertThat(refused).isGreaterThan(100);
  }

  private static byte[] mutate(byte[] seed, Random random) {
    byte[] bytes = seed.clone();
    for (int n = random.nextInt(4); n >= 0; n--) {
      bytes[random.nextInt(bytes.length)] = seed[random.nextInt(seed.length)];
    }
    return bytes;
  }
}

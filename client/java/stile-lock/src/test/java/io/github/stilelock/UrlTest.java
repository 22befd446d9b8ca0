package io.github.stilelock;

import static java.nio.charset.StandardCharsets.ISO_8859_1;
import static java.nio.charset.StandardCharsets.UTF_8;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.assertj.core.util.Throwables.getStackTrace;

import com.google.gson.JsonElement;
import com.google.gson.JsonObject;
import com.google.gson.JsonParser;
import io.github.stilelock.internal.driver.Log;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.security.cert.Certificate;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.HexFormat;
import java.util.List;
import java.util.Map;
import java.util.Random;
import java.util.stream.Stream;
import javax.net.ssl.TrustManager;
import javax.net.ssl.X509TrustManager;
import org.assertj.core.api.ThrowableAssert.ThrowingCallable;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.MethodSource;
import org.junit.jupiter.params.provider.ValueSource;

/** The grammar of a URL, and its precedence: SPEC.md 13.36. */
class UrlTest {
  private static JsonObject vectors;

  @BeforeAll
  static void readVectors() throws IOException {
    Path file = Path.of("../../../protocol/testdata/vectors/urls.json");
    vectors = JsonParser.parseString(Files.readString(file)).getAsJsonObject();
  }

  static Stream<JsonObject> urls() {
    return vectors.getAsJsonArray("urls").asList().stream().map(JsonElement::getAsJsonObject);
  }

  static Stream<JsonObject> settings() {
    return vectors.getAsJsonArray("settings").asList().stream().map(JsonElement::getAsJsonObject);
  }

  private static List<String> strings(JsonObject vector, String field) {
    return vector.has(field)
        ? vector.getAsJsonArray(field).asList().stream().map(JsonElement::getAsString).toList()
        : List.of();
  }

  private static void assertParts(Url url, JsonObject expected) throws Exception {
    assertThat(url.tls()).isEqualTo(expected.get("tls").getAsBoolean());
    assertThat(url.addresses()).map(Object::toString).isEqualTo(strings(expected, "addresses"));
    assertThat(new String(url.secret().getBytes(ISO_8859_1), UTF_8))
        .isEqualTo(expected.has("secret") ? expected.get("secret").getAsString() : "");
    var authorities = new ArrayList<String>();
    for (Certificate authority : url.authorities()) {
      authorities.add(HexFormat.of().formatHex(authority.getEncoded()));
    }
    JsonObject known = vectors.getAsJsonObject("certificates");
    assertThat(authorities)
        .isEqualTo(
            strings(expected, "ca").stream().map(name -> known.get(name).getAsString()).toList());
  }

  private static void assertRefused(ThrowingCallable call, List<String> words) {
    assertThatThrownBy(call)
        .isInstanceOf(IllegalArgumentException.class)
        .satisfies(e -> assertThat(words).allMatch(e.getMessage()::contains))
        .satisfies(e -> assertThat(getStackTrace(e)).doesNotContain("hunter2"));
  }

  @ParameterizedTest
  @MethodSource
  void urls(JsonObject vector) throws Exception {
    String text = vector.get("url").getAsString();
    if (vector.has("refused")) {
      assertRefused(() -> Stile.builder(text), List.of("invalid URL"));
    } else {
      assertParts(Url.parse(text), vector);
      assertThat(Url.parse(text) + " " + Servers.parse(text) + Stile.builder(text))
          .doesNotContain("hunter2");
    }
  }

  @ParameterizedTest
  @MethodSource
  void settings(JsonObject vector, @TempDir Path directory) throws Exception {
    JsonObject files = vector.has("files") ? vector.getAsJsonObject("files") : new JsonObject();
    var variables = new HashMap<String, String>();
    for (var variable : vector.getAsJsonObject("variables").entrySet()) {
      String value = variable.getValue().getAsString();
      if (files.has(value)) {
        value =
            Files.writeString(directory.resolve(value), files.get(value).getAsString()).toString();
      }
      variables.put(variable.getKey(), value);
    }
    String option = vector.has("option") ? vector.get("option").getAsString() : null;
    if (vector.has("refused")) {
      assertRefused(() -> Environment.read(variables, option), strings(vector, "refused"));
    } else {
      assertParts(inUse(Environment.read(variables, option)), vector.getAsJsonObject("result"));
    }
  }

  /** Returns what a new connection would use. */
  private static Url inUse(StileBuilder builder) {
    var log = new Log(new Warnings());
    TrustManager[] trust = builder.trustManagers().apply(log);
    return new Url(
        builder.usesTls(),
        builder.servers.addresses(),
        builder.secret == null ? "" : builder.secret.apply(log),
        trust == null ? List.of() : List.of(((X509TrustManager) trust[0]).getAcceptedIssuers()));
  }

  @ParameterizedTest
  @ValueSource(
      strings = {
        "SECRET",
        "SECRET_FILE",
        "URL_FILE",
        "TLS",
        "TLS_CA",
        "TLS_CERT",
        "TLS_KEY",
        "NAME",
        "RETRY_FOR",
        "PLAINTEXT",
        "URI"
      })
  void urlInTheWrongVariableIsNotShown(String suffix) {
    String name = "STILE_" + suffix;
    assertRefused(() -> Stile.fromEnv(Map.of(name, "stile://hunter2@lock1")), List.of(name));
  }

  @ParameterizedTest
  @ValueSource(strings = {"stiles://hunter2@lock1", "stiles://lock1:hunter2"})
  void urlInPlaceOfAPathIsNotShown(String url) {
    Path path = Path.of(url);
    StileBuilder builder = Stile.builder("lock1");
    assertRefused(() -> builder.tls(path), List.of("NoSuchFile"));
    assertRefused(() -> builder.tlsCertificate(path, path), List.of("NoSuchFile"));
    assertThatThrownBy(() -> builder.secretFile(path))
        .satisfies(
            e -> assertThat(getStackTrace(e)).contains("NoSuchFile").doesNotContain("hunter2"));
  }

  @Test
  void fuzzedUrlIsReadOrRefusedWithoutItsSecret() {
    List<String> seeds = urls().map(vector -> vector.get("url").getAsString()).toList();
    String pieces = "@:/,?%[]=.-_ \n\\$0Aaé\ud800";
    var random = new Random(1);
    int read = 0;
    for (int i = 0; i < 5000; i++) {
      var text = new StringBuilder(seeds.get(random.nextInt(seeds.size())));
      int at = random.nextInt(text.length());
      text.replace(at, at + random.nextInt(2), "" + pieces.charAt(random.nextInt(pieces.length())));
      try {
        assertThat(Url.parse(text.toString()).addresses()).isNotEmpty();
        read++;
      } catch (IllegalArgumentException e) {
        assertThat(e)
            .hasNoCause()
            .hasMessageStartingWith("invalid URL")
            .hasMessageNotContaining("hunter");
      }
    }
    assertThat(read).isBetween(100, 4000);
  }
}

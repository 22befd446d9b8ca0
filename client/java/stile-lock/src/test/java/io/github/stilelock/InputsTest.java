package io.github.stilelock;

import static java.nio.charset.StandardCharsets.ISO_8859_1;
import static java.nio.charset.StandardCharsets.UTF_8;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatNoException;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import com.google.gson.JsonElement;
import com.google.gson.JsonObject;
import com.google.gson.JsonParser;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.time.Instant;
import java.time.ZoneId;
import java.util.HexFormat;
import java.util.List;
import java.util.Map;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** The rules for keys, secret files, names and periods that all clients share. */
class InputsTest {
  static List<JsonObject> vectors(String file) throws IOException {
    var list = JsonParser.parseString(Files.readString(Path.of("../../..", file))).getAsJsonArray();
    assertThat(list).isNotEmpty();
    return list.asList().stream().map(JsonElement::getAsJsonObject).toList();
  }

  @Test
  void keys() throws IOException {
    for (JsonObject vector : vectors("protocol/testdata/vectors/keys.json")) {
      assertThat(Stile.keyOf(vector.get("text").getAsString()))
          .isEqualTo(vector.get("key").getAsString());
    }
    assertThat(Stile.keyOf("a\ud800")).isEqualTo("a%3F");
    assertThatThrownBy(() -> LockOptions.defaults().terms("orders/Acme Ltd"))
        .hasMessageContaining("Stile.keyOf");
  }

  @Test
  void clockPeriods() throws IOException {
    for (JsonObject vector : vectors("protocol/testdata/vectors/clock-periods.json")) {
      ZoneId zone = ZoneId.of(vector.get("zone").getAsString());
      Every every = Every.minutes(vector.get("minutes").getAsInt(), zone);
      assertThat(every.period.until(Instant.parse(vector.get("now").getAsString())))
          .as(vector.toString())
          .isEqualTo(vector.get("until").getAsString());
    }
    for (int minutes : new int[] {-15, 0, 7, 120}) {
      assertThatThrownBy(() -> Every.minutes(minutes))
          .hasMessageContainingAll("divide an hour", "Every.hour()");
    }
  }

  @Test
  void misspeltVariables() throws IOException {
    for (JsonObject vector : vectors("protocol/testdata/vectors/variables.json")) {
      JsonElement means = vector.get("means");
      assertThat(Misspellings.meaning(vector.get("name").getAsString()).orElse(null))
          .as(vector.toString())
          .isEqualTo(means.isJsonNull() ? null : means.getAsString());
    }
    var log = new Warnings();
    var variables = Map.of("STILE_ADDRS", "127.0.0.1:1", "STILE_SECRETFILE", "sesame");
    Stile.fromEnv(variables).logger(log).connect().close();
    assertThat(log.messages.get(0))
        .contains("STILE_SECRETFILE", "STILE_SECRET_FILE")
        .doesNotContain("sesame");
  }

  @Test
  void misspeltAddressesAreRefusedUnlessTheRightVariableIsSet() throws IOException {
    for (JsonObject vector : vectors("protocol/testdata/vectors/variables.json")) {
      String name = vector.get("name").getAsString();
      JsonElement means = vector.get("means");
      assertThatNoException()
          .isThrownBy(() -> Stile.fromEnv(Map.of(name, "sesame", "STILE_ADDRS", "127.0.0.1:1")));
      for (String value : List.of("sesame", "")) {
        if (vector.has("refused")) {
          assertThatThrownBy(() -> Stile.fromEnv(Map.of(name, value)), name)
              .isInstanceOf(IllegalArgumentException.class)
              .hasMessageContainingAll(
                  name, means.isJsonNull() ? "STILE_ADDRS" : means.getAsString())
              .hasMessageNotContaining("sesame");
        } else {
          assertThatNoException().isThrownBy(() -> Stile.fromEnv(Map.of(name, value)));
        }
      }
    }
  }

  @Test
  void recordsOfALongerPeriod() throws IOException {
    var calendar = Map.of("day", Every.day(), "week", Every.week(), "month", Every.month());
    for (JsonObject vector : vectors("protocol/testdata/vectors/records.json")) {
      Every every;
      if (vector.has("every")) {
        every = calendar.get(vector.get("every").getAsString());
      } else if (vector.has("minutes")) {
        every = Every.minutes(vector.get("minutes").getAsInt());
      } else {
        every = Every.of(Duration.ofMillis(vector.get("duration_ms").getAsLong()));
      }
      Instant at = Instant.parse(vector.get("at").getAsString());
      Instant until = Instant.parse(vector.get("until").getAsString());
      assertThat(every.period.isShorterThanRecord(at, until))
          .as(vector.toString())
          .isEqualTo(vector.get("longer").getAsBoolean());
    }
  }

  @Test
  void secretFiles(@TempDir Path directory) throws IOException {
    Path file = directory.resolve("file");
    for (JsonObject vector : vectors("server/internal/settings/config/testdata/secrets.json")) {
      Files.write(
          file,
          vector.has("hex")
              ? HexFormat.of().parseHex(vector.get("hex").getAsString())
              : vector.get("file").getAsString().getBytes(UTF_8));
      if (vector.has("error")) {
        assertThatThrownBy(() -> Stile.builder("a:1").secretFile(file))
            .hasMessageContainingAll(file.toString(), vector.get("error").getAsString())
            .hasMessageNotContaining("sesame");
      } else {
        assertThat(SecretFile.read(file).getBytes(ISO_8859_1))
            .isEqualTo(vector.getAsJsonArray("secrets").get(0).getAsString().getBytes(UTF_8));
      }
    }
    assertThatThrownBy(() -> SecretFile.read(Path.of("/dev/zero"))).hasMessageContaining("64 KiB");
  }

  @Test
  void defaultName() {
    assertThat(DefaultName.of("com.acme.Billing --in a.jar", "web1", 7))
        .isEqualTo("Billing@web1:7");
    assertThat(DefaultName.of("/opt/shop-1.2.jar x", "web1", 7)).isEqualTo("shop-1.2@web1:7");
    assertThat(DefaultName.of("app/app.Hello", "w 1", 7)).isEqualTo("Hello@w_1:7");
    assertThat(DefaultName.of("", "", 7)).isEqualTo("java@unknown:7");
    assertThat(DefaultName.of("App", "h".repeat(99), 7)).hasSize(64).matches("App@h+:7");
    assertThat(DefaultName.of("p".repeat(99), "web1", 7)).hasSize(64).matches("p+@:7");
    assertThat(DefaultName.VALUE).matches("\\S+@\\S+:" + ProcessHandle.current().pid());
  }

  @Test
  void periods() throws IOException {
    for (JsonObject vector : vectors("protocol/testdata/vectors/periods.json")) {
      ZoneId zone = ZoneId.of(vector.get("zone").getAsString());
      Every every =
          Map.of("day", Every.day(zone), "week", Every.week(zone), "month", Every.month(zone))
              .get(vector.get("every").getAsString());
      assertThat(every.period.until(Instant.parse(vector.get("now").getAsString())))
          .as(vector.toString())
          .isEqualTo(vector.get("until").getAsString());
    }
  }
}

package io.github.stilelock.internal.machine;

import static java.nio.charset.StandardCharsets.ISO_8859_1;
import static org.assertj.core.api.Assertions.assertThat;

import com.google.gson.JsonElement;
import com.google.gson.JsonObject;
import com.google.gson.JsonParser;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HexFormat;
import java.util.List;
import java.util.Objects;
import java.util.StringJoiner;
import java.util.function.Consumer;
import java.util.stream.Stream;
import org.junit.jupiter.api.DynamicTest;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.TestFactory;

/** Runs the vectors of protocol/testdata/vectors. */
class VectorsTest {
  @TestFactory
  Stream<DynamicTest> answers() throws IOException {
    return tests(load("answers"), VectorsTest::checkAnswer);
  }

  @TestFactory
  Stream<DynamicTest> requests() throws IOException {
    return tests(
        load("requests").filter(vector -> vector.has("request")), VectorsTest::checkRequest);
  }

  @TestFactory
  Stream<DynamicTest> lines() throws IOException {
    return tests(load("lines"), VectorsTest::checkLines);
  }

  @Test
  void seconds() throws IOException {
    assertThat(load("seconds"))
        .isNotEmpty()
        .allMatch(vector -> Wire.seconds(number(vector, "ms")).equals(field(vector, "shortest")));
  }

  @Test
  void holdings() throws IOException {
    assertThat(load("holdings")).isNotEmpty().allSatisfy(VectorsTest::checkHolding);
  }

  private static void checkHolding(JsonObject vector) {
    Holding holding = Holding.parse(field(vector, "line").split(" "));
    if (!vector.has("text")) {
      assertThat(holding).isNull();
      return;
    }
    Duration heldFor = Duration.ofMillis(number(vector, "held_ms"));
    assertThat(holding)
        .isEqualTo(new Holding(field(vector, "by"), heldFor, (int) number(vector, "waiting")))
        .hasToString(field(vector, "text"));
  }

  @Test
  void claims() throws IOException {
    assertThat(load("claims"))
        .isNotEmpty()
        .allSatisfy(vector -> {
          long token = Long.parseUnsignedLong(field(vector, "token"));
          assertThat(Claim.key(field(vector, "key"), token)).isEqualTo(field(vector, "claim"));
        });
  }

  @Test
  void values() throws IOException {
    assertThat(load("values"))
        .isNotEmpty()
        .allMatch(vector -> Wire.valueField(bytes(vector)).equals(field(vector, "wire")))
        .allMatch(vector -> bytes(vector).equals(Wire.parseValue(field(vector, "wire"))));
  }

  @Test
  void valueLines() throws IOException {
    JsonObject all = read("value-lines").getAsJsonObject();
    assertThat(objects(all.get("requests")).filter(vector -> vector.has("request")))
        .isNotEmpty()
        .allSatisfy(vector ->
            assertThat(line(vector.getAsJsonObject("request")))
                .isEqualTo(field(vector, vector.has("shortest") ? "shortest" : "line") + "\n"));
    assertThat(objects(all.get("answers")))
        .isNotEmpty()
        .allSatisfy(vector ->
            assertThat(Answer.parse(field(vector, "line")))
                .isEqualTo(
                    vector.get("answer") instanceof JsonObject answer ? withValue(answer) : null));
  }

  private static Answer withValue(JsonObject answer) {
    char op = field(answer, "op").charAt(0);
    return new Answer(
        op,
        op,
        field(answer, "key"),
        field(answer, "token"),
        number(answer, "lease_ms"),
        field(answer, "value"),
        (int) number(answer, "holders"),
        null);
  }

  @Test
  void codes() throws IOException {
    assertThat(load("codes"))
        .isNotEmpty()
        .allMatch(vector ->
            mayHaveHappened(field(vector, "code")) != vector.get("no_effect").getAsBoolean());
    assertThat(mayHaveHappened("new-code")).isTrue();
  }

  private static boolean mayHaveHappened(String code) {
    return Answer.parse("E A door " + code).toException("call", false).mayHaveHappened();
  }

  private static void checkAnswer(JsonObject vector) {
    String line = new LineReader().next(ByteBuffer.wrap(bytes(vector).getBytes(ISO_8859_1)));
    assertThat(line == null ? null : Answer.parse(line))
        .isEqualTo(vector.get("answer") instanceof JsonObject answer ? expected(answer) : null);
  }

  private static Answer expected(JsonObject answer) {
    String key = field(answer, "key");
    String value =
        field(answer, "token")
            + field(answer, "nonce")
            + field(answer, "addr")
            + field(answer, "code");
    var profiles = new StringJoiner(",").setEmptyValue("-");
    if (answer.has("profiles")) {
      answer.getAsJsonArray("profiles").forEach(profile -> profiles.add(profile.getAsString()));
    }
    return new Answer(
        field(answer, "op").charAt(0),
        (field(answer, "for") + "?").charAt(0),
        key.isEmpty() ? "?" : key,
        value,
        number(answer, "lease_ms"),
        answer.has("profiles") ? profiles.toString() : field(answer, "text"));
  }

  private static void checkRequest(JsonObject vector) {
    JsonObject request = vector.getAsJsonObject("request");
    assertThat(line(request))
        .isEqualTo(bytes(request.has("shortest") ? request.get("shortest") : vector));
  }

  private static String line(JsonObject request) {
    String key = field(request, "key");
    long lease = number(request, "lease_ms");
    int share = request.has("share") ? request.get("share").getAsInt() : 1;
    return switch (field(request, "op")) {
      case "A" ->
          Wire.acquire(
              key,
              number(request, "wait_ms"),
              lease,
              field(request, "nonce"),
              share,
              field(request, "value"));
      case "F" -> Wire.finish(key, field(request, "token"), lease, field(request, "value"));
      case "W" ->
          !field(request, "token").equals("0") || number(request, "wait_ms") != Wire.NO_QUEUE
              ? Wire.who(key, field(request, "token"), number(request, "wait_ms"))
              : Wire.who(key);
      case "R" -> Wire.release(key, field(request, "token"));
      case "K" -> Wire.keep(key, field(request, "token"), lease);
      case "C" -> Wire.cancel(key, field(request, "nonce"));
      case "P" -> Wire.ping(key);
      default -> Wire.hello(field(request, "name"), field(request, "secret"));
    };
  }

  private static void checkLines(JsonObject vector) {
    byte[] stream = bytes(vector).getBytes(ISO_8859_1);
    var expected =
        vector.getAsJsonArray("lines").asList().stream().map(VectorsTest::bytes).toList();
    for (int cut = 0; cut <= stream.length; cut++) {
      var reader = new LineReader();
      var input = ByteBuffer.wrap(stream);
      var lines = new ArrayList<String>();
      for (int end : List.of(cut, stream.length)) {
        input.limit(end);
        Stream.generate(() -> reader.next(input)).takeWhile(Objects::nonNull).forEach(lines::add);
      }
      assertThat(lines).isEqualTo(expected);
      assertThat(reader.isTooLong()).isEqualTo(vector.get("too_long").getAsBoolean());
    }
  }

  private static Stream<JsonObject> load(String name) throws IOException {
    return objects(read(name));
  }

  private static JsonElement read(String name) throws IOException {
    return JsonParser.parseString(
        Files.readString(Path.of("../../../protocol/testdata/vectors", name + ".json")));
  }

  private static Stream<JsonObject> objects(JsonElement list) {
    return list.getAsJsonArray().asList().stream().map(JsonElement::getAsJsonObject);
  }

  private static Stream<DynamicTest> tests(Stream<JsonObject> vectors, Consumer<JsonObject> check) {
    return DynamicTest.stream(vectors, vector -> field(vector, "name"), check::accept);
  }

  private static String bytes(JsonElement vector) {
    return unhex(vector.getAsJsonObject().get("hex"));
  }

  private static String unhex(JsonElement hex) {
    return new String(HexFormat.of().parseHex(hex.getAsString()), ISO_8859_1);
  }

  private static String field(JsonObject object, String name) {
    if (object.has(name + "_hex")) {
      return unhex(object.get(name + "_hex"));
    }
    JsonElement value = object.get(name);
    return value == null || value.isJsonNull() ? "" : Wire.encode(value.getAsString());
  }

  private static long number(JsonObject object, String name) {
    return object.has(name) ? object.get(name).getAsLong() : 0;
  }
}

package io.github.stilelock;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import java.time.Duration;
import java.util.stream.Stream;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.MethodSource;
import org.junit.jupiter.params.provider.ValueSource;

class ArgumentsTest {
  static Stream<String> invalidKeys() {
    return Stream.of("", "?", "a b", "a\nR b 1", "\u007f", "a\ud800", "é".repeat(128));
  }

  @ParameterizedTest(name = "{index}")
  @MethodSource("invalidKeys")
  void invalidKeyIsRefusedUnlessItIsConverted(String text) {
    assertThatThrownBy(() -> LockOptions.defaults().terms(text))
        .hasMessageContaining("invalid key");
    assertThat(LockOptions.defaults().terms(Stile.keyOf(text)).key()).contains("%");
  }

  @Test
  void keyOfKeepsTextsApart() {
    assertThat(Stile.keyOf("a/b c%20é")).isEqualTo("a/b%20c%2520%C3%A9");
    assertThat(Stile.keyOf("k".repeat(300))).isNotEqualTo(Stile.keyOf("k".repeat(301)));
  }

  @ParameterizedTest
  @ValueSource(
      strings = {
        "",
        ",",
        "5625",
        "lock1:",
        "lock1:0",
        "lock1:65536",
        "[::1",
        "::g",
        "tcp://lock1:1",
        "a:1 b:1"
      })
  void invalidAddress(String addresses) {
    assertThatThrownBy(() -> Stile.builder(addresses))
        .isInstanceOf(IllegalArgumentException.class)
        .hasMessageContaining("host:port");
  }

  @Test
  void invalidOptions() {
    var options = LockOptions.defaults();
    assertThatThrownBy(() -> options.withWait(Duration.ofNanos(-1))).hasMessageContaining("wait");
    assertThatThrownBy(() -> options.withWait(Duration.ofSeconds(Long.MAX_VALUE)))
        .hasMessageContaining("wait");
    assertThatThrownBy(() -> options.withLease(Duration.ZERO)).hasMessageContaining("lease");
    assertThatThrownBy(() -> options.withShare(0)).hasMessageContaining("share");
  }

  @Test
  void invalidSecretIsNotShown() {
    assertThatThrownBy(() -> Stile.builder("a:1").secret("open sesame"))
        .hasMessageNotContaining("sesame");
  }
}

package io.github.stilelock;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.charset.CharacterCodingException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.function.Supplier;
import org.jspecify.annotations.Nullable;

/** Reads the file of {@code STILE_URL_FILE}: SPEC.md 13.36. No error quotes the content. */
final class UrlFile implements Supplier<Url> {
  private final Path file;
  private volatile @Nullable Url first;

  UrlFile(Path file) {
    this.file = file;
  }

  @Override
  public Url get() {
    try {
      return withFirstScheme(Url.parse(text()));
    } catch (IllegalArgumentException e) {
      throw new IllegalArgumentException(
          "cannot use the URL file " + Url.shown(file) + ": " + e.getMessage());
    }
  }

  private Url withFirstScheme(Url url) {
    if (first == null) {
      first = url;
    }
    if (url.tls() != first.tls()) {
      throw new IllegalArgumentException(
          "its scheme has changed: restore it, or restart the program");
    }
    return url;
  }

  private String text() {
    try (var input = Files.newInputStream(file)) {
      byte[] bytes = input.readNBytes(Url.MAX_SIZE + 1);
      if (bytes.length > Url.MAX_SIZE) {
        throw new IllegalArgumentException("it has more than 64 KiB: give the right file");
      }
      String text = UTF_8.newDecoder().decode(ByteBuffer.wrap(bytes)).toString();
      return text.replaceFirst("^\ufeff", "");
    } catch (CharacterCodingException _) {
      throw new IllegalArgumentException("it is not UTF-8: save it in that encoding");
    } catch (IOException e) {
      throw new IllegalArgumentException("cannot read it: " + Url.withoutUrl(e, file));
    }
  }
}

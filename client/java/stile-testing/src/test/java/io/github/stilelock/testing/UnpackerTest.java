package io.github.stilelock.testing;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.assertj.core.api.Assertions.assertThat;

import java.io.IOException;
import java.net.URI;
import java.net.URL;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.attribute.FileTime;
import java.nio.file.attribute.PosixFilePermissions;
import java.util.Collections;
import java.util.concurrent.Callable;
import java.util.concurrent.Executors;
import java.util.zip.ZipEntry;
import java.util.zip.ZipOutputStream;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

class UnpackerTest {
  @TempDir Path home;

  private Path cache() {
    return home.resolve(".cache/stile");
  }

  private URL jar(String content) throws IOException {
    Path jar = Files.createTempFile(home, "server", ".jar");
    try (var zip = new ZipOutputStream(Files.newOutputStream(jar))) {
      zip.putNextEntry(new ZipEntry("stiled"));
      zip.write(content.getBytes(UTF_8));
    }
    return URI.create("jar:" + jar.toUri() + "!/stiled").toURL();
  }

  private Path unpack(URL program) throws IOException {
    return Unpacker.unpack(program, "stiled", cache());
  }

  @Test
  void eachVersionIsUnpackedOnceAndRepaired() throws Exception {
    Path copy = unpack(jar("one"));
    assertThat(copy).hasParent(cache().toRealPath()).isExecutable().hasContent("one");
    assertThat(Files.getPosixFilePermissions(cache()))
        .isEqualTo(PosixFilePermissions.fromString("rwx------"));
    Files.setLastModifiedTime(copy, FileTime.fromMillis(0));
    assertThat(unpack(jar("two"))).hasContent("two");
    assertThat(Files.getLastModifiedTime(unpack(jar("one"))).toMillis()).isZero();
    Files.writeString(copy, "on?");
    assertThat(unpack(jar("one"))).isEqualTo(copy).hasContent("one");
  }

  @Test
  void parallelRunsSeeOnlyWholeCopies() throws Exception {
    String content = "program".repeat(300_000);
    URL program = jar(content);
    Callable<Boolean> run = () -> Files.readString(unpack(program)).equals(content);
    var threads = Executors.newFixedThreadPool(8);
    for (var whole : threads.invokeAll(Collections.nCopies(8, run))) {
      assertThat(whole.get()).isTrue();
    }
    threads.shutdown();
    assertThat(cache().toFile().list()).hasSize(1);
  }

  @Test
  void cacheThatOthersCanWriteIsNotUsed() throws Exception {
    unpack(jar("one"));
    Files.setPosixFilePermissions(cache(), PosixFilePermissions.fromString("rwxrwxrwx"));
    Path copy = unpack(jar("one"));
    assertThat(copy.getParent()).isNotEqualTo(cache());
    assertThat(copy).isExecutable().hasContent("one");
  }

  @Test
  void userWithoutAHomeGetsATemporaryCopy() throws Exception {
    assertThat(Unpacker.unpack(jar("one"), "stiled", Path.of("?/.cache/stile"))).hasContent("one");
    assertThat(Path.of("?")).doesNotExist();
  }
}

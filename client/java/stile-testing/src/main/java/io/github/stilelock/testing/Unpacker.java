package io.github.stilelock.testing;

import static java.nio.file.attribute.PosixFilePermission.GROUP_WRITE;
import static java.nio.file.attribute.PosixFilePermission.OTHERS_WRITE;

import java.io.IOException;
import java.io.InputStream;
import java.lang.System.Logger.Level;
import java.net.JarURLConnection;
import java.net.URL;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.StandardCopyOption;
import java.nio.file.attribute.PosixFileAttributes;
import java.nio.file.attribute.PosixFilePermissions;
import java.util.zip.CRC32;

/** Copies a program out of a jar, to where no other user can replace it. */
final class Unpacker {
  private Unpacker() {}

  /** Returns the copy in the cache or, if that is unusable, one that lasts as long as this JVM. */
  static Path unpack(URL program, String name, Path cache) throws IOException {
    try {
      return into(cache, program, name);
    } catch (IOException e) {
      System.getLogger(Unpacker.class.getPackageName())
          .log(
              Level.WARNING,
              "cannot keep stiled in "
                  + cache
                  + ", so each run unpacks it; set XDG_CACHE_HOME to a directory of your own: "
                  + e);
      Path temporary = Files.createTempDirectory("stile-").toAbsolutePath();
      temporary.toFile().deleteOnExit();
      Path copy = into(temporary, program, name);
      copy.toFile().deleteOnExit();
      return copy;
    }
  }

  private static Path into(Path directory, URL program, String name) throws IOException {
    if (!directory.isAbsolute()) {
      throw new IOException("the user has no home directory");
    }
    boolean posix = directory.getFileSystem().supportedFileAttributeViews().contains("posix");
    if (!Files.isDirectory(directory)) {
      if (posix) {
        var ownerOnly = PosixFilePermissions.fromString("rwx------");
        Files.createDirectories(directory, PosixFilePermissions.asFileAttribute(ownerOnly));
      } else {
        Files.createDirectories(directory);
      }
    }
    // The checksum tells versions apart and finds damage. The permissions keep others out.
    long checksum = checksum(program);
    Path copy = directory.resolve("%08x-%s".formatted(checksum, name));
    Path part = Files.createTempFile(directory, name, ".part");
    try {
      if (posix) {
        checkPrivate(directory, part);
      }
      if (!isIntact(copy, checksum)) {
        try (var in = program.openStream();
            var out = Files.newOutputStream(part)) {
          in.transferTo(out);
        }
        if (!part.toFile().setExecutable(true)) {
          throw new IOException("cannot make " + part + " executable");
        }
        publish(part, copy, checksum);
      }
      if (!Files.isExecutable(copy)) {
        throw new IOException("programs in " + directory + " may not run");
      }
      return copy;
    } finally {
      Files.deleteIfExists(part);
    }
  }

  /** A new file tells who this user is, also if the user has no name. */
  private static void checkPrivate(Path directory, Path newFile) throws IOException {
    var attributes = Files.readAttributes(directory, PosixFileAttributes.class);
    if (!attributes.owner().equals(Files.getOwner(newFile))
        || attributes.permissions().contains(GROUP_WRITE)
        || attributes.permissions().contains(OTHERS_WRITE)) {
      throw new IOException("other users can write to " + directory);
    }
  }

  private static void publish(Path part, Path copy, long checksum) throws IOException {
    try {
      Files.move(part, copy, StandardCopyOption.ATOMIC_MOVE);
    } catch (IOException e) {
      // Windows does not replace the copy that another JVM has just made and started.
      if (!isIntact(copy, checksum)) {
        throw e;
      }
    }
  }

  private static boolean isIntact(Path copy, long checksum) throws IOException {
    return Files.isRegularFile(copy) && checksum(Files.newInputStream(copy)) == checksum;
  }

  private static long checksum(URL program) throws IOException {
    return program.openConnection() instanceof JarURLConnection jar
        ? jar.getJarEntry().getCrc()
        : checksum(program.openStream());
  }

  private static long checksum(InputStream in) throws IOException {
    try (in) {
      var crc = new CRC32();
      var buffer = new byte[1 << 16];
      for (int count; (count = in.read(buffer)) >= 0; ) {
        crc.update(buffer, 0, count);
      }
      return crc.getValue();
    }
  }
}

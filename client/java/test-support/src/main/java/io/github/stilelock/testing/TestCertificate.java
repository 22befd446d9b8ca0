package io.github.stilelock.testing;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.stream.Stream;

/** A self-signed certificate for 127.0.0.1 and node.test, and its key, as PEM files. */
public record TestCertificate(Path certificate, Path key) {
  public static TestCertificate create(Path directory) throws IOException, InterruptedException {
    String command =
        "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=node"
            + " -addext subjectAltName=IP:127.0.0.1,DNS:node.test -out cert.pem -keyout key.pem";
    Process openssl = new ProcessBuilder(command.split(" ")).directory(directory.toFile()).start();
    if (openssl.waitFor() != 0) {
      throw new IOException(new String(openssl.getErrorStream().readAllBytes(), UTF_8));
    }
    return new TestCertificate(directory.resolve("cert.pem"), directory.resolve("key.pem"));
  }

  /** Returns the certificate as the parameter {@code ca} of a URL has it. */
  public String inUrl() throws IOException {
    String base64 = Files.readString(certificate).replaceAll("-----.*-----|[\\s=]", "");
    return base64.replace('+', '-').replace('/', '_');
  }

  /** Starts a server with this certificate. */
  public TestServer startNode(String... flags) {
    var tls = Stream.of("--tls-cert=" + certificate, "--tls-key=" + key);
    return new TestServer(Stream.concat(tls, Stream.of(flags)).toArray(String[]::new));
  }
}

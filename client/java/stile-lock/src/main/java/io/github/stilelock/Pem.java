package io.github.stilelock;

import static java.nio.charset.StandardCharsets.ISO_8859_1;

import java.io.ByteArrayInputStream;
import java.io.ByteArrayOutputStream;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.security.GeneralSecurityException;
import java.security.KeyFactory;
import java.security.KeyStore;
import java.security.PrivateKey;
import java.security.PublicKey;
import java.security.Signature;
import java.security.cert.Certificate;
import java.security.cert.CertificateException;
import java.security.cert.CertificateFactory;
import java.security.spec.PKCS8EncodedKeySpec;
import java.util.Arrays;
import java.util.Base64;
import java.util.List;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import javax.net.ssl.KeyManager;
import javax.net.ssl.KeyManagerFactory;
import javax.net.ssl.TrustManager;
import javax.net.ssl.TrustManagerFactory;

/** Reads certificates and keys from PEM files, as the servers do. No error quotes the content. */
final class Pem {
  private static final int MAX_SIZE = 4 << 20;
  private static final String BYTE_ORDER_MARK = "(?m)^\u00ef\u00bb\u00bf";
  private static final Pattern KEY =
      Pattern.compile(
          "-----BEGIN ([A-Z ]{0,16}PRIVATE KEY)-----([A-Za-z0-9+/=\\s]++)-----END \\1-----");

  /** The JDK refuses a file that has any other block beside its certificates, such as their key. */
  private static final Pattern OTHER_BLOCK =
      Pattern.compile(
          "-----BEGIN (?!CERTIFICATE-|PKCS7-)([A-Z0-9 ]++)-----[^-]*+-----END \\1-----");

  private static final int SEQUENCE = 0x30;
  private static final int OCTET_STRING = 0x04;
  private static final byte[] VERSION_0 = {0x02, 0x01, 0x00};

  private record Block(String label, byte[] der) {}

  private Pem() {}

  static TrustManager[] authorities(Path file) {
    return trusting(certificates(file));
  }

  static TrustManager[] trusting(List<Certificate> authorities) {
    try {
      KeyStore store = KeyStore.getInstance(KeyStore.getDefaultType());
      store.load(null, null);
      for (Certificate authority : authorities) {
        store.setCertificateEntry("authority-" + store.size(), authority);
      }
      var trust = TrustManagerFactory.getInstance(TrustManagerFactory.getDefaultAlgorithm());
      trust.init(store);
      return trust.getTrustManagers();
    } catch (IOException | GeneralSecurityException e) {
      throw new IllegalArgumentException("cannot use the authorities: " + e, e);
    }
  }

  static KeyManager[] identity(Path certificateFile, Path keyFile) {
    List<Certificate> chain = certificates(certificateFile);
    Block block = keyBlock(keyFile);
    try {
      PublicKey publicKey = chain.get(0).getPublicKey();
      PrivateKey key =
          KeyFactory.getInstance(publicKey.getAlgorithm())
              .generatePrivate(new PKCS8EncodedKeySpec(pkcs8(block, publicKey)));
      checkPair(key, publicKey);
      var password = new char[0];
      KeyStore store = KeyStore.getInstance("JKS"); // PKCS12 would derive keys for each connection.
      store.load(null, null);
      store.setKeyEntry("client", key, password, chain.toArray(Certificate[]::new));
      var keys = KeyManagerFactory.getInstance(KeyManagerFactory.getDefaultAlgorithm());
      keys.init(store, password);
      return keys.getKeyManagers();
    } catch (IOException | GeneralSecurityException | RuntimeException e) {
      throw new IllegalArgumentException(
          "%s is not the key of the first certificate in %s: give a pair of RSA, EC or Ed25519"
              .formatted(Url.shown(keyFile), Url.shown(certificateFile)),
          e);
    }
  }

  private static List<Certificate> certificates(Path file) {
    String text = OTHER_BLOCK.matcher(text(file)).replaceAll("");
    var input = new ByteArrayInputStream(text.getBytes(ISO_8859_1));
    List<Certificate> certificates;
    try {
      certificates =
          List.copyOf(CertificateFactory.getInstance("X.509").generateCertificates(input));
    } catch (CertificateException e) {
      certificates = List.of(); // Its message may quote the file.
    }
    if (certificates.isEmpty()) {
      throw invalid(
          file,
          "has no certificate, or a malformed one: give PEM, with BEGIN CERTIFICATE, in UTF-8");
    }
    return certificates;
  }

  private static Block keyBlock(Path file) {
    Matcher key = KEY.matcher(text(file));
    if (!key.find()) {
      throw invalid(file, "has no private key: give PEM, with BEGIN PRIVATE KEY, in UTF-8");
    }
    try {
      return new Block(key.group(1), Base64.getMimeDecoder().decode(key.group(2)));
    } catch (IllegalArgumentException e) {
      throw invalid(file, "has a malformed key: restore it");
    }
  }

  private static String text(Path file) {
    String text;
    try (var input = Files.newInputStream(file)) {
      text = new String(input.readNBytes(MAX_SIZE + 1), ISO_8859_1);
    } catch (IOException e) {
      IOException cause = Url.withoutUrl(e, file);
      throw new IllegalArgumentException("cannot read " + Url.shown(file) + ": " + cause, cause);
    }
    if (text.length() > MAX_SIZE) {
      throw invalid(file, "has more than 4 MiB: give the right file");
    }
    if (text.contains("BEGIN ENCRYPTED") || text.contains("Proc-Type: 4,ENCRYPTED")) {
      throw invalid(file, "has an encrypted key: decrypt it with `openssl pkey`");
    }
    return text.replaceAll(BYTE_ORDER_MARK, "");
  }

  private static IllegalArgumentException invalid(Path file, String problem) {
    return new IllegalArgumentException(Url.shown(file) + " " + problem);
  }

  /**
   * The JDK reads only PKCS #8. That is a key of PKCS #1 or SEC 1 behind the identifier of its
   * algorithm, with which the public key begins too (RFC 5208, RFC 5280).
   */
  private static byte[] pkcs8(Block block, PublicKey publicKey) {
    if (block.label().equals("PRIVATE KEY")) {
      return block.der();
    }
    byte[] info = publicKey.getEncoded();
    int start = info[1] >= 0 ? 2 : 2 + (info[1] & 0x7f);
    byte[] algorithm = Arrays.copyOfRange(info, start, start + 2 + info[start + 1]);
    return der(SEQUENCE, VERSION_0, algorithm, der(OCTET_STRING, block.der()));
  }

  private static byte[] der(int tag, byte[]... parts) {
    int length = Arrays.stream(parts).mapToInt(part -> part.length).sum();
    var out = new ByteArrayOutputStream();
    out.write(tag);
    if (length > 0xff) {
      out.write(0x82);
      out.write(length >> 8);
    } else if (length > 0x7f) {
      out.write(0x81);
    }
    out.write(length);
    Arrays.stream(parts).forEach(out::writeBytes);
    return out.toByteArray();
  }

  /** Otherwise a wrong key would show only as a handshake that the server ends. */
  private static void checkPair(PrivateKey key, PublicKey publicKey)
      throws GeneralSecurityException {
    Signature signature =
        Signature.getInstance(
            switch (key.getAlgorithm()) {
              case "RSA" -> "SHA256withRSA";
              case "EC" -> "SHA256withECDSA";
              default -> key.getAlgorithm();
            });
    signature.initSign(key);
    signature.update(VERSION_0);
    byte[] signed = signature.sign();
    signature.initVerify(publicKey);
    signature.update(VERSION_0);
    if (!signature.verify(signed)) {
      throw new GeneralSecurityException("the signature does not fit the certificate");
    }
  }
}

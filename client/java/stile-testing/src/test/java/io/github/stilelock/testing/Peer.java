package io.github.stilelock.testing;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.net.Socket;

/** Speaks the protocol, since the client's tests need this module. */
final class Peer {
  private Peer() {}

  static String ask(String address, String request) throws IOException {
    try (var socket = new Socket("127.0.0.1", Integer.parseInt(address.split(":")[1]))) {
      socket.setSoTimeout(60_000);
      socket.getOutputStream().write((request + "\n").getBytes(UTF_8));
      return new BufferedReader(new InputStreamReader(socket.getInputStream(), UTF_8)).readLine();
    }
  }
}

package io.github.stilelock;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.net.Socket;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.atomic.AtomicLong;

/** A server that grants every key, never answers one op, and tells how its lifeline has ended. */
final class IgnoringNode implements AutoCloseable {
  final CompletableFuture<String> ignored = new CompletableFuture<>();
  final CompletableFuture<Boolean> lifelineWasReset = new CompletableFuture<>();

  /** The tie of each X, in order. Those of the probes alternate with those of the lifelines. */
  final List<String> ties = new CopyOnWriteArrayList<>();

  /** The ties of the connections that the client has reset. */
  final List<String> resetTies = new CopyOnWriteArrayList<>();

  /** How many more X are answered "direct". */
  final AtomicLong directAnswers = new AtomicLong(Long.MAX_VALUE);

  private final List<Socket> sockets = new CopyOnWriteArrayList<>();
  private final ServerSocket listener = new ServerSocket(0, 0, InetAddress.getByName("127.0.0.1"));
  private final AtomicLong tokens = new AtomicLong();
  private final String ignoredOp;

  IgnoringNode(String ignoredOp) throws IOException {
    this.ignoredOp = ignoredOp;
    new Thread(this::accept).start();
  }

  String address() {
    return "127.0.0.1:" + listener.getLocalPort();
  }

  void closeConnections() throws IOException {
    for (Socket socket : sockets) {
      socket.close();
    }
  }

  private void accept() {
    try {
      while (true) {
        Socket socket = listener.accept();
        sockets.add(socket);
        new Thread(() -> serve(socket)).start();
      }
    } catch (IOException expected) {
      // The test has closed the node.
    }
  }

  private void serve(Socket socket) {
    String tie = "";
    boolean wasReset = false;
    try (socket) {
      var input = new BufferedReader(new InputStreamReader(socket.getInputStream(), UTF_8));
      for (String line = input.readLine(); line != null; line = input.readLine()) {
        if (line.startsWith("X")) {
          tie = line.split(" ")[2];
          ties.add(tie);
        }
        if (line.startsWith(ignoredOp)) {
          ignored.complete(line);
        } else {
          socket.getOutputStream().write((answer(line) + "\n").getBytes(UTF_8));
        }
      }
    } catch (IOException e) {
      wasReset = true;
    }
    if (wasReset) {
      resetTies.add(tie);
    }
    if (ties.indexOf(tie) == 1) {
      lifelineWasReset.complete(wasReset);
    }
  }

  private String answer(String request) {
    String key = request.split(" ")[1];
    return switch (request.charAt(0)) {
      case 'H' -> "H 1 " + address() + " core,keep,ping,hello,resume,share,value,exit";
      case 'X' -> "X " + key + (directAnswers.getAndDecrement() > 0 ? " direct" : " indirect");
      case 'W' -> "E W " + key + " not-held";
      case 'A' -> "A " + key + " " + tokens.incrementAndGet() + " 3600";
      default -> request;
    };
  }

  @Override
  public void close() throws IOException {
    listener.close();
  }
}

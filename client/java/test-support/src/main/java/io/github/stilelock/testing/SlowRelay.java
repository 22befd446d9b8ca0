package io.github.stilelock.testing;

import static java.util.concurrent.TimeUnit.MILLISECONDS;

import java.io.IOException;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.net.Socket;
import java.util.Arrays;
import java.util.Queue;
import java.util.concurrent.ConcurrentLinkedQueue;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.ScheduledExecutorService;

/** A relay in front of a single node, which makes each round trip take 300 ms. */
public final class SlowRelay implements AutoCloseable {
  private static final long DELAY_MILLIS = 150;

  private final ExecutorService readers = Executors.newCachedThreadPool();

  /** One thread, so that the bytes keep their order. */
  private final ScheduledExecutorService writer = Executors.newSingleThreadScheduledExecutor();

  private final Queue<Socket> sockets = new ConcurrentLinkedQueue<>();
  private final ServerSocket listener;

  public SlowRelay(TestServer node) throws IOException {
    int port = Integer.parseInt(node.addresses().split(":")[1]);
    listener = new ServerSocket(0, 0, InetAddress.getByName("127.0.0.1"));
    readers.submit(() -> accept(port));
  }

  public String address() {
    return "127.0.0.1:" + listener.getLocalPort();
  }

  /** Ends with an exception when the relay is closed. */
  private Void accept(int port) throws IOException {
    while (true) {
      Socket client = listener.accept();
      sockets.add(client);
      var node = new Socket(listener.getInetAddress(), port);
      sockets.add(node);
      readers.submit(() -> forward(client, node));
      readers.submit(() -> forward(node, client));
    }
  }

  private Void forward(Socket from, Socket to) throws IOException {
    to.setTcpNoDelay(true);
    var buffer = new byte[4096];
    while (true) {
      int count = from.getInputStream().read(buffer);
      if (count < 0) {
        return null;
      }
      byte[] bytes = Arrays.copyOf(buffer, count);
      writer.schedule(() -> write(to, bytes), DELAY_MILLIS, MILLISECONDS);
    }
  }

  private static Void write(Socket to, byte[] bytes) throws IOException {
    to.getOutputStream().write(bytes);
    return null;
  }

  @Override
  public void close() throws IOException {
    listener.close();
    readers.shutdownNow();
    writer.shutdownNow();
    for (Socket socket : sockets) {
      socket.close();
    }
  }
}

package holdfast;

import static java.nio.charset.StandardCharsets.ISO_8859_1;

import java.io.EOFException;
import java.io.IOException;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.net.Socket;
import java.util.List;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.regex.Pattern;
import javax.net.ServerSocketFactory;

/** A server on the loopback interface that runs a script for each connection, and then closes the connection. */
final class ScriptedServer implements AutoCloseable {
    static final String OK = "HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\n{}";
    private static final Pattern LENGTH = Pattern.compile("Content-Length: (\\d+)");

    /** Serves one connection. */
    interface Script {
        void run(Socket socket) throws IOException, InterruptedException;
    }

    final List<Socket> accepted = new CopyOnWriteArrayList<>();
    final AtomicInteger ended = new AtomicInteger();
    final int port;

    private final ServerSocket listener;

    ScriptedServer(Script script) throws IOException {
        this(ServerSocketFactory.getDefault(), script);
    }

    ScriptedServer(ServerSocketFactory factory, Script script) throws IOException {
        listener = factory.createServerSocket(0, 200, InetAddress.getByName("127.0.0.1"));
        port = listener.getLocalPort();
        start(() -> {
            try {
                while (true) {
                    Socket socket = listener.accept();
                    accepted.add(socket);
                    start(() -> serve(socket, script));
                }
            } catch (IOException ignored) {
                // The server is closed.
            }
        });
    }

    private static void start(Runnable task) {
        var thread = new Thread(task, "server");
        thread.setDaemon(true);
        thread.start();
    }

    private void serve(Socket socket, Script script) {
        try (socket) {
            script.run(socket);
        } catch (IOException | InterruptedException ignored) {
            // The client has disconnected.
        }
        ended.incrementAndGet();
    }

    /** Reads one request, and returns it with its headers. */
    static String read(Socket socket) throws IOException {
        var text = new StringBuilder();
        while (text.indexOf("\r\n\r\n") < 0) {
            int next = socket.getInputStream().read();
            if (next < 0) {
                throw new EOFException();
            }
            text.append((char) next);
        }
        var length = LENGTH.matcher(text);
        int size = length.find() ? Integer.parseInt(length.group(1)) : 0;
        return text + new String(socket.getInputStream().readNBytes(size), ISO_8859_1);
    }

    static void write(Socket socket, String text) throws IOException {
        socket.getOutputStream().write(text.getBytes(ISO_8859_1));
    }

    static void answerAll(Socket socket) throws IOException {
        while (true) {
            read(socket);
            write(socket, OK);
        }
    }

    static void ignoreAll(Socket socket) throws IOException {
        socket.getInputStream().readAllBytes();
    }

    @Override
    public void close() throws IOException {
        listener.close();
        for (Socket socket : accepted) {
            socket.close();
        }
    }
}

package adapter;

import java.io.IOException;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.net.Socket;
import org.apache.kafka.common.security.auth.KafkaPrincipalBuilder;
import org.apache.kafka.common.security.auth.PlaintextAuthenticationContext;
import org.apache.kafka.common.utils.Utils;

/**
 * Replaces the Java plugin with which the authorization tests assign a user to each plaintext listener. The relay authenticates as
 * that user, and then passes the test's bytes on unchanged.
 */
record LoginRelay(int port, int brokerPort, String user) {
    /** Asks the test's principal builder for the user of a listener. */
    static String userOf(String builder, String listener, String protocol) {
        if (!protocol.equals("PLAINTEXT")) {
            throw new StandIn.Unsupported("a principal builder on a " + protocol + " listener");
        }
        try {
            var context = new PlaintextAuthenticationContext(InetAddress.getLoopbackAddress(), listener);
            return Utils.newInstance(builder, KafkaPrincipalBuilder.class).build(context).getName();
        } catch (ClassNotFoundException e) {
            throw new IllegalArgumentException(e);
        }
    }

    /** Accepts connections until the result is closed. */
    AutoCloseable open() throws IOException {
        ServerSocket listener = new ServerSocket(port, 50, InetAddress.getLoopbackAddress());
        untilClosed(() -> {
            while (true) {
                Socket client = listener.accept();
                untilClosed(() -> relay(client));
            }
        });
        return listener;
    }

    private void relay(Socket client) throws IOException {
        try (client; Socket broker = Wire.connect(brokerPort, user)) {
            client.setTcpNoDelay(true);
            broker.setSoTimeout(0);
            untilClosed(() -> {
                try (broker) {
                    client.getInputStream().transferTo(broker.getOutputStream());
                }
            });
            broker.getInputStream().transferTo(client.getOutputStream());
        }
    }

    private interface SocketTask {
        void run() throws IOException;
    }

    private static void untilClosed(SocketTask task) {
        new Thread(() -> {
            try {
                task.run();
            } catch (IOException closed) {
                // One side has closed its socket, and the task has closed the other's.
            }
        }, "login-relay").start();
    }
}

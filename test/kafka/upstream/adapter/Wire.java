package adapter;

import java.io.DataInputStream;
import java.io.IOException;
import java.net.InetAddress;
import java.net.Socket;
import java.nio.ByteBuffer;
import org.apache.kafka.common.message.SaslAuthenticateRequestData;
import org.apache.kafka.common.message.SaslAuthenticateResponseData;
import org.apache.kafka.common.message.SaslHandshakeRequestData;
import org.apache.kafka.common.protocol.ApiKeys;
import org.apache.kafka.common.protocol.ApiMessage;
import org.apache.kafka.common.protocol.Errors;
import org.apache.kafka.common.requests.AbstractResponse;
import org.apache.kafka.common.requests.RequestHeader;
import org.apache.kafka.common.requests.RequestUtils;
import org.apache.kafka.common.utils.Utils;

/** Sends the adapter's own requests. Unlike an admin client, it asks one particular broker and caches nothing. */
final class Wire {
    private static final ThreadLocal<Boolean> PARSING = ThreadLocal.withInitial(() -> false);

    /** Reports whether the response that this thread is parsing is the adapter's, and not the test's. */
    static boolean inUse() {
        return PARSING.get();
    }

    /** Connects, and authenticates unless the user is null. */
    static Socket connect(int port, String user) throws IOException {
        Socket socket = new Socket(InetAddress.getLoopbackAddress(), port);
        socket.setTcpNoDelay(true);
        socket.setSoTimeout(60_000);
        if (user != null) {
            send(socket, new SaslHandshakeRequestData().setMechanism("PLAIN"), 1);
            byte[] credentials = Utils.utf8("\0" + user + "\0" + Settings.PASSWORD);
            SaslAuthenticateResponseData response = send(socket, new SaslAuthenticateRequestData().setAuthBytes(credentials), 1);
            check(response.errorCode(), response.errorMessage());
        }
        return socket;
    }

    @SuppressWarnings("unchecked")
    static <T> T send(Socket socket, ApiMessage request, int version) throws IOException {
        var header = new RequestHeader(ApiKeys.forId(request.apiKey()), (short) version, "adapter", 1);
        ByteBuffer body = RequestUtils.serialize(header.data(), header.headerVersion(), request, (short) version);
        socket.getOutputStream().write(ByteBuffer.allocate(Integer.BYTES + body.remaining()).putInt(body.remaining()).put(body).array());
        var in = new DataInputStream(socket.getInputStream());
        byte[] response = new byte[in.readInt()];
        in.readFully(response);
        PARSING.set(true);
        try {
            return (T) AbstractResponse.parseResponse(ByteBuffer.wrap(response), header).data();
        } finally {
            PARSING.set(false);
        }
    }

    static void check(short errorCode, String message) {
        if (errorCode != 0) {
            throw Errors.forCode(errorCode).exception(message);
        }
    }
}

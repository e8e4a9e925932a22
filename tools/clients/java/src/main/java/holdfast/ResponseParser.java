package holdfast;

import java.io.ByteArrayOutputStream;
import java.io.EOFException;
import java.net.ProtocolException;
import java.nio.ByteBuffer;
import java.util.HashMap;
import java.util.Locale;
import java.util.Map;
import java.util.regex.Pattern;

/** Parses one HTTP/1.x response, which can arrive in pieces of any size. It does no I/O, and its memory is bounded. */
final class ResponseParser {
    static final int HEAD_MAX = 64 << 10; // The total for the status line, headers, trailers and 1xx responses.
    static final int CHUNK_LINE_MAX = 1 << 10;
    static final int BODY_MAX = 16 << 20;
    private static final Pattern STATUS_LINE = Pattern.compile("HTTP/1\\.[01] [1-9]\\d\\d( .*)?", Pattern.DOTALL);

    private enum State { STATUS, HEADER, BODY, UNTIL_CLOSE, CHUNK_SIZE, CHUNK, CHUNK_END, TRAILER, COMPLETE }

    private final Map<String, String> headers = new HashMap<>();
    private final StringBuilder line = new StringBuilder(64);
    private final ByteArrayOutputStream body = new ByteArrayOutputStream(0);
    private State state = State.STATUS;
    private int headSize;
    private int status;
    private long remaining; // The missing bytes of the body or of the current chunk.
    private boolean reusable;

    boolean hasHead() {
        return state != State.STATUS && state != State.HEADER;
    }

    boolean isComplete() {
        return state == State.COMPLETE;
    }

    /** Returns whether the connection can carry another request. */
    boolean isReusable() {
        return isComplete() && reusable;
    }

    int status() {
        return status;
    }

    /** Returns the values of a header, joined by commas, or "". The name must be in lower case. */
    String header(String name) {
        return headers.getOrDefault(name, "");
    }

    /** Removes and returns the body received so far. BODY_MAX limits what is kept, so a stream can be endless. */
    byte[] takeBody() {
        byte[] bytes = body.toByteArray();
        body.reset();
        return bytes;
    }

    /** Consumes all of the input, which must be a heap buffer. */
    void feed(ByteBuffer input) throws ProtocolException {
        while (input.hasRemaining()) {
            switch (state) {
                case BODY, UNTIL_CLOSE, CHUNK -> readBody(input);
                case COMPLETE -> { // The next request must not mistake surplus bytes for its response.
                    reusable = false;
                    input.position(input.limit());
                }
                default -> readLine(input);
            }
        }
    }

    /** Reports that the peer has closed the connection. */
    void finish() throws EOFException {
        reusable = false;
        if (state == State.UNTIL_CLOSE) {
            state = State.COMPLETE;
        } else if (!isComplete()) {
            throw new EOFException("the connection was closed before the response was complete");
        }
    }

    private void readBody(ByteBuffer input) throws ProtocolException {
        int count = (int) Math.min(remaining, input.remaining());
        if (count > BODY_MAX - body.size()) {
            throw new ProtocolException("the response exceeds 16 MiB");
        }
        body.write(input.array(), input.arrayOffset() + input.position(), count);
        input.position(input.position() + count);
        remaining -= count;
        if (remaining == 0) {
            state = state == State.CHUNK ? State.CHUNK_END : State.COMPLETE;
        }
    }

    private void readLine(ByteBuffer input) throws ProtocolException {
        boolean framing = state == State.CHUNK_SIZE || state == State.CHUNK_END;
        while (input.hasRemaining()) {
            if (framing ? line.length() >= CHUNK_LINE_MAX : ++headSize > HEAD_MAX) {
                throw new ProtocolException(
                    framing ? "a chunk header of the response exceeds 1 KiB" : "the response headers exceed 64 KiB");
            }
            char next = (char) (input.get() & 0xff);
            if (next == '\n') {
                int length = line.length();
                String text = line.substring(0, length > 0 && line.charAt(length - 1) == '\r' ? length - 1 : length);
                line.setLength(0);
                acceptLine(text);
                return;
            }
            line.append(next);
        }
    }

    private void acceptLine(String text) throws ProtocolException {
        switch (state) {
            case STATUS -> acceptStatus(text);
            case HEADER -> acceptHeader(text);
            case CHUNK_SIZE -> {
                int extension = text.indexOf(';');
                remaining = parseLength(extension < 0 ? text : text.substring(0, extension), 16);
                state = remaining > 0 ? State.CHUNK : State.TRAILER;
            }
            case CHUNK_END -> {
                if (!text.isEmpty()) {
                    throw new ProtocolException("a chunk of the response is longer than its stated size");
                }
                state = State.CHUNK_SIZE;
            }
            default -> state = text.isEmpty() ? State.COMPLETE : State.TRAILER;
        }
    }

    private void acceptStatus(String text) throws ProtocolException {
        if (!STATUS_LINE.matcher(text).matches() || text.startsWith("101", 9)) { // 101 switches to another protocol.
            throw new ProtocolException("the response is not HTTP/1.1: check the scheme and port of the gateway URL");
        }
        status = Integer.parseInt(text, 9, 12, 10);
        reusable = text.charAt(7) == '1';
        headers.clear();
        state = State.HEADER;
    }

    private void acceptHeader(String text) throws ProtocolException {
        int colon = text.indexOf(':');
        if (text.isEmpty()) {
            state = status < 200 ? State.STATUS : startBody();
        } else if (text.charAt(0) == ' ' || text.charAt(0) == '\t') {
            reusable = false; // A folded line is ignored, so the end of the body is uncertain.
        } else if (colon > 0) {
            headers.merge(text.substring(0, colon).strip().toLowerCase(Locale.ROOT), text.substring(colon + 1).strip(),
                (first, second) -> first.equals(second) ? first : first + "," + second);
        } else {
            throw new ProtocolException("the response has a header without a name");
        }
    }

    private State startBody() throws ProtocolException {
        String encoding = headers.get("transfer-encoding");
        String length = headers.get("content-length");
        reusable &= !header("connection").toLowerCase(Locale.ROOT).contains("close");
        if (status == 204 || status == 304) {
            return State.COMPLETE;
        } else if (encoding != null) {
            if (!encoding.equalsIgnoreCase("chunked")) {
                throw new ProtocolException("the response has a transfer encoding other than chunked");
            }
            reusable &= length == null; // A proxy may disagree about where such a response ends.
            return State.CHUNK_SIZE;
        } else if (length == null) {
            remaining = Long.MAX_VALUE;
            return State.UNTIL_CLOSE;
        }
        remaining = parseLength(length, 10);
        return remaining > 0 ? State.BODY : State.COMPLETE;
    }

    private static long parseLength(String text, int radix) throws ProtocolException {
        String digits = text.strip();
        try {
            if (!digits.startsWith("+") && !digits.startsWith("-")) {
                return Long.parseLong(digits, radix);
            }
        } catch (NumberFormatException ignored) {
            // The same error applies as for a sign.
        }
        throw new ProtocolException("the response has an invalid length");
    }
}

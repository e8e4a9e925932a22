package holdfast;

import java.io.IOException;
import java.nio.ByteBuffer;

/** A byte stream, with or without TLS. Each operation blocks at most until the time {@code end}. */
interface Wire {
    /** Appends to a heap buffer. Returns the number of bytes, 0 if none arrived in time, or -1 after a close. */
    int read(ByteBuffer target, long end) throws IOException;

    /** Writes all bytes, or throws {@link java.net.SocketTimeoutException}. */
    void write(ByteBuffer source, long end) throws IOException;
}

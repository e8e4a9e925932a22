package holdfast;

import static java.nio.charset.StandardCharsets.ISO_8859_1;
import static org.junit.jupiter.api.Assertions.assertArrayEquals;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.EOFException;
import java.io.IOException;
import java.net.ProtocolException;
import java.nio.ByteBuffer;
import java.util.List;
import java.util.Random;
import java.util.function.IntSupplier;
import org.junit.jupiter.api.Test;

/** Properties of the parser on generated responses. HOLDFAST_TEST_SEED selects other ones. */
class ResponseParserTest {
    private static final long SEED = Long.parseLong(System.getenv().getOrDefault("HOLDFAST_TEST_SEED", "1"));
    private static final String OK = "HTTP/1.1 200 OK\r\n";
    private static final String CHUNKED = OK + "Transfer-Encoding: chunked\r\n\r\n";

    private final Random random = new Random(SEED);

    private record Sample(String text, int status, String retryAfter, String body, boolean framed, boolean reusable) { }

    private String pick(String... choices) {
        return choices[random.nextInt(choices.length)];
    }

    private String noise(int pieces) {
        var text = new StringBuilder();
        for (int i = 0; i < pieces; i++) {
            String anyByte = String.valueOf((char) random.nextInt(256));
            text.append(pick("\r\n", "\n", "0", "f", ":", ";", " ", "-", OK, anyByte));
        }
        return text.toString();
    }

    private String chunks(String body, String newline) {
        var text = new StringBuilder();
        for (int start = 0; start < body.length();) {
            int size = 1 + random.nextInt(body.length() - start);
            text.append(String.format(pick("%x", "%X", "%08x"), size)).append(pick("", ";a=b", " ;c")).append(newline)
                .append(body, start, start + size).append(newline);
            start += size;
        }
        return text + "0" + newline + pick("", "Retry-After: trailer" + newline) + newline;
    }

    private Sample generate() {
        String newline = pick("\r\n", "\r\n", "\n");
        String version = pick("1.1", "1.1", "1.0");
        String connection = pick("keep-alive", "keep-alive", "close", "TE, Close");
        String retryAfter = Integer.toString(random.nextInt(100));
        int status = Integer.parseInt(pick("200", "204", "304", "409", "503"));
        boolean empty = status == 204 || status == 304;
        String body = empty ? "" : noise(random.nextInt(60));
        String framing = empty ? "empty" : pick("length", "chunked", "close");
        String interim = "HTTP/1.1 103 Early Hints" + newline + "Retry-After: interim" + newline + newline;
        String text = interim.repeat(random.nextInt(3)) + "HTTP/" + version + " " + status + pick("", " ", " Reason")
            + newline + pick("Retry-After: ", "RETRY-AFTER:", "retry-after:\t") + retryAfter + pick("", " ") + newline
            + "Connection: " + connection + newline + switch (framing) {
                case "length" -> "Content-Length: " + body.length() + newline + newline + body;
                case "chunked" -> "transfer-encoding: " + pick("chunked", "Chunked") + newline + newline
                    + chunks(body, newline);
                default -> newline + body;
            };
        boolean framed = !framing.equals("close");
        return new Sample(text, status, retryAfter, body, framed,
            framed && version.equals("1.1") && connection.equals("keep-alive"));
    }

    private static ResponseParser parse(String text, IntSupplier pieceSize) throws ProtocolException {
        var parser = new ResponseParser();
        byte[] bytes = text.getBytes(ISO_8859_1);
        for (int start = 0; start < bytes.length;) {
            int size = Math.min(pieceSize.getAsInt(), bytes.length - start);
            parser.feed(ByteBuffer.wrap(bytes, start, size));
            start += size;
        }
        return parser;
    }

    private ResponseParser parse(String text) throws ProtocolException {
        return parse(text, () -> 1 + random.nextInt(1 << random.nextInt(10)));
    }

    private static String outcome(String text, int pieceSize) {
        try {
            ResponseParser parser = parse(text, () -> pieceSize);
            boolean reusable = parser.isReusable();
            parser.finish();
            return parser.status() + " " + reusable + " " + new String(parser.takeBody(), ISO_8859_1);
        } catch (IOException e) {
            return e.toString();
        }
    }

    @Test
    void validResponseIsParsedHoweverItIsSplit() throws IOException {
        for (int i = 0; i < 3000; i++) {
            Sample sample = generate();
            String context = "seed " + SEED + ": " + sample;
            ResponseParser parser = parse(sample.text);
            assertEquals(sample.framed, parser.isComplete(), context);
            assertEquals(sample.reusable, parser.isReusable(), context);
            parser.finish();
            assertEquals(sample.status, parser.status(), context);
            assertEquals(sample.retryAfter, parser.header("retry-after"), context);
            assertArrayEquals(sample.body.getBytes(ISO_8859_1), parser.takeBody(), context);
        }
    }

    @Test
    void truncatedResponseFailsAndSurplusBytesPreventReuse() throws IOException {
        for (int i = 0; i < 3000; i++) {
            Sample sample = generate();
            String context = "seed " + SEED + ": " + sample;
            if (sample.framed) {
                ResponseParser truncated = parse(sample.text.substring(0, random.nextInt(sample.text.length())));
                assertThrows(EOFException.class, truncated::finish, context);
                ResponseParser extended = parse(sample.text + noise(1 + random.nextInt(5)));
                assertFalse(extended.isReusable(), context);
                assertArrayEquals(sample.body.getBytes(ISO_8859_1), extended.takeBody(), context);
            }
        }
    }

    @Test
    void corruptResponseCausesOnlyIoExceptionsAndTheSameResultForEverySplit() {
        for (int i = 0; i < 10_000; i++) {
            var text = new StringBuilder(generate().text);
            for (int edits = 1 + random.nextInt(3); edits > 0; edits--) {
                int at = random.nextInt(text.length());
                text.replace(at, at + random.nextInt(3), noise(random.nextInt(3)));
            }
            assertEquals(outcome(text.toString(), 1 << 20), outcome(text.toString(), 1 + random.nextInt(9)),
                "seed " + SEED + ": " + text);
        }
    }

    @Test
    void ambiguousFramingIsRejected() {
        for (String length : List.of("-1", "+1", "", "1x", "0x1", "1\r\nContent-Length: 2", "9".repeat(20))) {
            assertThrows(ProtocolException.class, () -> parse(OK + "Content-Length: " + length + "\r\n\r\n"), length);
        }
        for (String text : List.of("SSH-2.0\r\n", "HTTP/1.1 101 Switching\r\n", "HTTP/1.1 2000\r\n", OK + "name\r\n",
                OK + "Transfer-Encoding: gzip\r\n\r\n", CHUNKED + "-1\r\n", CHUNKED + "\r\n", CHUNKED + "1\r\nab\r\n",
                CHUNKED + "f".repeat(16) + "\r\n")) {
            assertThrows(ProtocolException.class, () -> parse(text), text);
        }
    }

    @Test
    void everyPartOfAResponseIsBounded() {
        String[][] endless = {{"HTTP/1.1 200 ", "x"}, {OK + "A: ", "x"}, {OK, "A: b\r\n"}, {OK, " folded\r\n"},
            {"", "HTTP/1.1 100 Continue\r\n\r\n"}, {CHUNKED, "0"}, {CHUNKED + "1;", "x"}, {CHUNKED + "1\r\nx", "x"},
            {CHUNKED + "0\r\n", "A: b\r\n"}};
        for (String[] parts : endless) {
            String text = parts[0] + parts[1].repeat(ResponseParser.HEAD_MAX / parts[1].length() + 1);
            assertThrows(ProtocolException.class, () -> parse(text), parts[0] + parts[1]);
        }
        String body = "x".repeat(ResponseParser.BODY_MAX);
        for (String start : List.of(OK + "\r\n", OK + "Content-Length: 99999999999\r\n\r\n", CHUNKED + "1000000\r\n")) {
            assertEquals("java.net.ProtocolException: the response exceeds 16 MiB",
                outcome(start + body + "\r\n1\r\nx", 1 << 20));
        }
    }

    @Test
    void streamHasNoLimitWhileItsBodyIsTaken() throws IOException {
        ResponseParser parser = parse(CHUNKED);
        byte[] chunk = ("100\r\n" + "x".repeat(256) + "\r\n").getBytes(ISO_8859_1);
        for (int size = 0; size <= ResponseParser.BODY_MAX; size += 256) {
            parser.feed(ByteBuffer.wrap(chunk));
            assertEquals(256, parser.takeBody().length);
        }
        assertTrue(parser.hasHead());
    }
}

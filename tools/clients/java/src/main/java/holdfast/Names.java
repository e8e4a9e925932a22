package holdfast;

import java.io.ByteArrayOutputStream;
import java.io.IOException;
import java.net.InetAddress;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.security.MessageDigest;
import java.security.NoSuchAlgorithmException;
import java.security.SecureRandom;
import java.util.HexFormat;
import java.util.List;

/** Validates and encodes lock names, and generates owner IDs. */
final class Names {
    private static final SecureRandom RANDOM = new SecureRandom();
    private static final String OWNER_PREFIX =
        portable(program(), 20) + "@" + portable(host(), 32) + "-" + ProcessHandle.current().pid() + "-";

    private Names() { }

    static String randomId() {
        return HexFormat.of().toHexDigits(RANDOM.nextLong());
    }

    /** Returns PROGRAM@HOST-PID-RANDOM. An owner is never reused, so a delayed request cannot affect a later lock. */
    static String newOwner() {
        return OWNER_PREFIX + randomId();
    }

    /** Rejects an unpaired surrogate, which encoding would replace, giving the name of another lock. */
    static String check(String name) {
        if (!StandardCharsets.UTF_8.newEncoder().canEncode(name)) {
            throw new IllegalArgumentException("invalid name \"" + name + "\": expected valid Unicode");
        }
        return name;
    }

    static String quote(List<String> names) {
        return "\"" + String.join("\", \"", names) + "\"";
    }

    static String key(String text) {
        byte[] bytes = encode(text);
        int suffix = bytes.length - (text.endsWith(".lock") ? 5 : text.endsWith(".lck") ? 4 : 0);
        var key = new StringBuilder(text.isEmpty() ? "%" : "");
        for (int i = 0; i < bytes.length; i++) {
            byte c = bytes[i];
            boolean special = i == suffix || i == 0 && (c == '.' || c == '-');
            if (!special && (isPortable(c) || c == ':')) {
                key.append((char) c);
            } else {
                key.append('%').append(HexFormat.of().withUpperCase().toHexDigits(c));
            }
        }
        if (key.length() <= 255) {
            return key.toString();
        }
        try {
            byte[] hash = MessageDigest.getInstance("SHA-256").digest(key.toString().getBytes(StandardCharsets.UTF_8));
            return key.substring(0, 190) + "~" + HexFormat.of().formatHex(hash);
        } catch (NoSuchAlgorithmException e) {
            throw new AssertionError("every Java platform has SHA-256", e);
        }
    }

    /** Encodes as UTF-8. Unlike getBytes, this keeps unpaired surrogates distinct, as the other clients do. */
    private static byte[] encode(String text) {
        var bytes = new ByteArrayOutputStream();
        text.codePoints().forEach(c -> bytes.writeBytes(Character.getType(c) == Character.SURROGATE
            ? new byte[] {(byte) 0xed, (byte) (0x80 | c >> 6 & 63), (byte) (0x80 | c & 63)}
            : Character.toString(c).getBytes(StandardCharsets.UTF_8)));
        return bytes.toByteArray();
    }

    private static boolean isPortable(int c) {
        return c > 0 && c < 128 && (Character.isLetterOrDigit(c) || "_.-".indexOf(c) >= 0);
    }

    private static String portable(String name, int max) {
        var result = new StringBuilder(name.isEmpty() ? "_" : "");
        for (int i = 0; i < Math.min(name.length(), max); i++) {
            result.append(isPortable(name.charAt(i)) ? name.charAt(i) : '_');
        }
        return result.toString();
    }

    /** Returns the name of the jar, the source file or the main class. */
    private static String program() {
        String[] words = System.getProperty("sun.java.command", "java").split(" ", 3);
        String main = words[words.length > 1 && words[0].startsWith("jdk.compiler/") ? 1 : 0].replace('\\', '/');
        boolean isFile = main.endsWith(".jar") || main.endsWith(".war") || main.endsWith(".java");
        return main.substring(main.lastIndexOf(isFile ? '/' : '.') + 1);
    }

    private static String host() {
        try {
            Path file = Path.of("/proc/sys/kernel/hostname"); // Unlike getLocalHost, this needs no DNS lookup.
            return Files.exists(file) ? Files.readString(file).strip() : InetAddress.getLocalHost().getHostName();
        } catch (IOException e) {
            return "";
        }
    }
}

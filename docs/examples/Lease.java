// Hold a lease while processing the lines of standard input.
// Usage: java Lease.java PATH SECONDS NOTE
import java.io.IOException;
import java.io.PrintStream;
import java.nio.file.FileAlreadyExistsException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.StandardOpenOption;
import java.util.Scanner;

public class Lease {
    public static void main(String[] args) throws IOException {
        var path = Path.of(args[0]);
        try (var lease = new PrintStream(Files.newOutputStream(path, StandardOpenOption.CREATE_NEW))) {
            lease.println(args[2]);
            lease.printf("renew %ss%n", args[1]);
            for (var items = new Scanner(System.in); items.hasNextLine();) {
                lease.println("renew");
                exitIfLost(lease, path);
                System.out.println("processed " + items.nextLine());
            }
            lease.println("release");
            exitIfLost(lease, path);
        } catch (FileAlreadyExistsException held) {
            try {
                for (var line : Files.readAllLines(path))
                    if (line.startsWith("owner=")) System.out.println("held by " + line.substring(6));
            } catch (IOException released) {
                // The holder has just released the lease.
            }
            System.exit(75);
        }
    }

    // A PrintStream throws no exceptions.
    static void exitIfLost(PrintStream lease, Path path) {
        if (lease.checkError()) {
            System.err.println("lost " + path);
            System.exit(79);
        }
    }
}

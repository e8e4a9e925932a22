package holdfast;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.nio.charset.StandardCharsets;
import java.util.Base64;
import java.util.List;
import org.junit.jupiter.api.Test;

class PublicTypesTest extends GatewayFixture {
    private static String header(HoldfastClient.Builder builder) throws InterruptedException {
        try (var built = builder.url(URL).build()) {
            Transport transport = built.registry.transport;
            return transport.credentials.header(transport.workers, Clock.FOREVER);
        }
    }

    @Test
    void applicationCanCreateEveryException() throws Exception {
        for (var type : List.of(HoldfastException.class, LockBusyException.class, LockLostException.class,
                UnavailableException.class)) {
            assertEquals("text", type.getConstructor(String.class).newInstance("text").getMessage());
        }
        assertEquals(403, HoldfastException.class.getConstructor(String.class, int.class, Throwable.class)
            .newInstance("text", 403, null).status());
    }

    @Test
    void toStringNamesTheLockAndItsState() throws Exception {
        LockOptions options = LONG.shared(true);
        HeldLock lock = client.lock(name, options);
        for (Object value : List.of(lock, client.lockAll(List.of(name), options), client.asLock(name),
                client.watch(name))) {
            assertTrue(value.toString().contains(name), value.toString());
        }
        lock.release();
        assertEquals("HeldLock[name=" + name + ", token=" + lock.token() + ", owner=" + lock.owner() + ", RELEASED]",
            lock.toString());
        assertEquals("LockOptions[ttl=PT1H, shared]", options.toString());
        assertEquals("HoldfastClient[url=" + URL + "]", client.toString());
    }

    @Test
    void toStringShowsNoCredentials() {
        var login = HoldfastClient.builder().url(URL).basicAuth("pay", "secret");
        var token = HoldfastClient.builder().url(URL).token("secret");
        try (var first = login.build(); var second = token.build()) {
            for (Object value : List.of(login, token, first, second,
                    HoldfastClient.builder().url("https://pay:secret@localhost"),
                    HoldfastClient.builder().url("https://localhost?access_token=secret"))) {
                assertFalse(value.toString().contains("secret"), value.toString());
            }
        }
    }

    @Test
    void credentialsFromASecretFileGiveTheSameHeader() throws Exception {
        String basic = "Basic " + Base64.getEncoder().encodeToString("pay:a b ".getBytes(StandardCharsets.UTF_8));
        for (String file : List.of("%s", "%s\n", "%s\r\n", "\uFEFF%s\r\n")) {
            assertEquals(basic, header(HoldfastClient.builder().basicAuth(file.formatted("pay"),
                file.formatted("a b "))));
            assertEquals(basic, new Credentials(file.formatted("pay:a b "), null).header(null, 0));
            assertEquals("Bearer abc", header(HoldfastClient.builder().token(file.formatted("abc"))));
        }
    }
}

package holdfast;

import static holdfast.Clock.MILLISECOND;
import static holdfast.Clock.SECOND;

import java.net.http.HttpResponse;

/** A gateway's response. */
final class Response extends Fields {
    final int status;
    final long sent;
    final long retryAfter;
    /** An earlier attempt may have taken effect. */
    boolean retried;

    Response(HttpResponse<String> response, long sent) {
        super(parse(response.body()));
        this.sent = sent;
        status = response.statusCode();
        String seconds = response.headers().firstValue("Retry-After").orElse(null);
        retryAfter = seconds != null && seconds.matches("\\d{1,5}") ? Long.parseLong(seconds) * SECOND : 0;
    }

    boolean isProblem(String type) {
        return text("type").equals("urn:holdfast:problem:" + type);
    }

    boolean hasLease() {
        return status == 200 && expiry() > sent;
    }

    boolean renews(long token) {
        return flag("renewed") && hasLease() && number("token") == token;
    }

    boolean rejects(String field) {
        return status == 400 && text("field").equals(field);
    }

    long expiry() {
        return sent + number("expires_from_request_ms") * MILLISECOND;
    }

    String detail() {
        return has("detail") ? text("detail") : "unexpected response (HTTP " + status + "): check the gateway URL";
    }

    HoldfastException error(String action) {
        return new HoldfastException("cannot " + action + ": " + detail(), status, null);
    }
}

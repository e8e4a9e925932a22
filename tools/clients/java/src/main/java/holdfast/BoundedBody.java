package holdfast;

import java.io.ByteArrayOutputStream;
import java.io.IOException;
import java.net.http.HttpResponse;
import java.nio.ByteBuffer;
import java.nio.charset.StandardCharsets;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionStage;
import java.util.concurrent.Flow;

/** Reads a response body within limits on time and size. The timeout of an HttpRequest covers only the headers. */
final class BoundedBody implements HttpResponse.BodySubscriber<String> {
    private static final int SIZE_MAX = 16 << 20;

    private final CompletableFuture<String> result = new CompletableFuture<>();
    private final ByteArrayOutputStream content = new ByteArrayOutputStream();
    private volatile Flow.Subscription subscription;

    void abort(IOException cause) {
        if (result.completeExceptionally(cause) && subscription != null) {
            subscription.cancel();
        }
    }

    @Override
    public CompletionStage<String> getBody() {
        return result;
    }

    @Override
    public void onSubscribe(Flow.Subscription source) {
        subscription = source;
        source.request(Long.MAX_VALUE);
    }

    @Override
    public void onNext(List<ByteBuffer> buffers) {
        for (ByteBuffer buffer : buffers) {
            var bytes = new byte[buffer.remaining()];
            buffer.get(bytes);
            content.writeBytes(bytes);
        }
        if (content.size() > SIZE_MAX) {
            abort(new IOException("the response exceeds 16 MiB"));
        }
    }

    @Override
    public void onError(Throwable error) {
        result.completeExceptionally(error);
    }

    @Override
    public void onComplete() {
        result.complete(content.toString(StandardCharsets.UTF_8));
    }
}

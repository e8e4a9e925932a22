// Hold a lock while the work runs. Mount with lost=TERM,grace=5s,lost_scope=renewed to stop it after a loss.
static class Hold
{
    public static void WithLock(string name, Action<ulong> work)
    {
        using var held = new StreamReader(File.Open($"/locks/.wait=30s/{name}", FileMode.Open, FileAccess.ReadWrite));
        work(ulong.Parse(held.ReadLine()!));
    }
}

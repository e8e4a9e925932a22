// Hold a lock while the work runs. The mount stops the work after a loss.
static class Hold
{
    // The work receives the token and a check that throws after a loss.
    // The HResult of the IOException is 11 (EAGAIN) if the lock stays busy, and 110 (ETIMEDOUT) in an outage.
    public static void WithLock(string name, Action<ulong, Action> work)
    {
        using var held = File.Open($"/locks/.wait=30s/{name}", FileMode.Open, FileAccess.ReadWrite);
        var token = ulong.Parse(new StreamReader(held).ReadLine()!);
        work(token, () => RandomAccess.Write(held.SafeFileHandle, "renew\n"u8, 0));
    }

    public static void WithLock(string name, Action<ulong> work) => WithLock(name, (token, _) => work(token));
}

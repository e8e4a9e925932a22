// Runs docs/examples/Hold.cs as a service. tests/e2e/lib/example_table.py describes the protocol.
// A file-based program has one source file, so the test appends the example to this one.
#:property PublishAot=false
#:property UseAppHost=false

void Work(ulong token, Action check)
{
    check();
    Console.WriteLine($"begin {token}");
    var order = File.ReadAllText("control");
    for (; order == "l"; Thread.Sleep(10)) check();
    if (order == "f") throw new InvalidOperationException("the work failed");
    if (order == "c") Thread.CurrentThread.Interrupt();
    Thread.Sleep(1);
    Console.WriteLine($"end {token}");
}

var threads = Enumerable.Range(0, int.Parse(args[0])).Select(_ => new Thread(() =>
{
    try
    {
        for (var i = 0; i < int.Parse(args[1]); i++) Hold.WithLock("job", Work);
    }
    catch (Exception error)
    {
        Console.WriteLine($"error {System.Runtime.InteropServices.Marshal.GetPInvokeErrorMessage(error.HResult)}");
    }
})).ToList();
threads.ForEach(thread => thread.Start());
threads.ForEach(thread => thread.Join());
Console.WriteLine("idle");
Console.ReadLine();

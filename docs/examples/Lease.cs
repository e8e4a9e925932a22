// Hold a lease while processing the lines of standard input.
// Usage: dotnet run Lease.cs -- PATH SECONDS NOTE
#:property PublishAot=false
#:property UseAppHost=false

var (path, seconds, note) = (args[0], args[1], args[2]);
const int EEXIST = 17;

try
{
    // .NET locks each file that it opens, so write the first command before this one is closed.
    using var lease = new StreamWriter(new FileStream(path, FileMode.CreateNew));
    lease.WriteLine(note);
    lease.WriteLine($"renew {seconds}s");
}
catch (IOException error) when (error.HResult == EEXIST)
{
    try
    {
        // Another holder's file cannot be locked, so read its report from the mount's control directory.
        var mount = new FileInfo(path).Directory!;
        while (!Directory.Exists(Path.Join(mount.FullName, ".holdfast/locks")))
            mount = mount.Parent ?? throw new ArgumentException($"{path} is not on a Holdfast mount");
        var report = Path.Join(mount.FullName, ".holdfast/locks", Path.GetRelativePath(mount.FullName, path));
        foreach (var line in File.ReadLines(report).Where(line => line.StartsWith("owner=")))
            Console.WriteLine($"held by {line[6..]}");
    }
    catch (FileNotFoundException)
    {
        // The holder has just released the lease.
    }
    return 75;
}

try
{
    while (Console.ReadLine() is { } item)
    {
        File.WriteAllText(path, "renew");
        Console.WriteLine($"processed {item}");
    }
    File.WriteAllText(path, "release");
    return 0;
}
catch (Exception error) when (error is IOException or UnauthorizedAccessException)
{
    Console.Error.WriteLine($"lost {path}: {error.Message}");
    return 79;
}

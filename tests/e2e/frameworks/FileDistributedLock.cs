// A stand-in for DistributedLock, which only NuGet has. It opens the lock file with the same options.
namespace Medallion.Threading.FileSystem
{
    class FileDistributedLock(DirectoryInfo directory, string name)
    {
        public IDisposable? TryAcquire()
        {
            directory.Create();
            try
            {
                return new FileStream(Path.Join(directory.FullName, name), FileMode.OpenOrCreate, FileAccess.Read,
                                      FileShare.None, 1, FileOptions.DeleteOnClose);
            }
            catch (IOException)
            {
                return null;
            }
        }
    }
}

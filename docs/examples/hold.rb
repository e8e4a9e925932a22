# Hold a lock while the work runs. The mount stops the work after a loss.
# This example uses flock on a default mount, because Timeout can leak the descriptor of an open that waits.
require "timeout"

# Yields the token and a check that raises after a loss.
# Raises Errno::EAGAIN if the lock stays busy, and Errno::ETIMEDOUT in an outage.
def with_lock(name)
  pid = Process.pid
  File.stat("/locks/.holdfast") # Fails without a mount.
  File.open("/locks/#{name}", File::RDONLY | File::CREAT, binmode: true) do |lock|
    begin
      Timeout.timeout(30, Errno::EAGAIN) { lock.flock(File::LOCK_EX) }
    rescue Errno::EAGAIN
      lock.read # Unlike flock, a read reports an outage.
      raise
    end
    yield Integer(lock.read[/^token=(\d+)$/, 1]), -> { lock.fsync }
  ensure
    begin
      lock.flock(File::LOCK_UN) if Process.pid == pid # A forked child must neither keep nor release the lock.
    rescue SystemCallError
      # The lock is lost, or the mount completes the release in the background.
    end
  end
end

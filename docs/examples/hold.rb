# Hold a lock while the work runs. Mount with lost=TERM,grace=5s to stop the work if the lock is lost.
def with_lock(name)
  File.open("/locks/.wait=30s/#{name}", "r+") do |lock|
    yield Integer(lock.readline)
  end
end

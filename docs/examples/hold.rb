# Hold a lock while the work runs. Mount with lost=TERM,grace=5s,lost_scope=renewed to stop it after a loss.
# Ruby retries an open that fails with EAGAIN 10,000 times, so a time limit would have no useful effect.
def with_lock(name)
  File.open("/locks/.wait=forever/#{name}", "r+") do |lock|
    yield Integer(lock.readline)
  end
end

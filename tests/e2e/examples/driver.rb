# Runs docs/examples/hold.rb as a service. tests/e2e/lib/example_table.py describes the protocol.
require_relative "hold"
$stdout.sync = true
GC.disable # A finalizer would hide a leaked descriptor.

def work(token)
  print "begin #{token}\n"
  order = File.read("control")
  raise "the work failed" if order == "f"
  Thread.current.kill if order == "c"
  sleep 0.001
  print "end #{token}\n"
end

tasks, rounds = ARGV.map(&:to_i)
Array.new(tasks) do
  Thread.new do
    rounds.times { with_lock("job") { |token| work(token) } }
  rescue StandardError => e
    print "error #{e}\n"
  end
end.each(&:join)
puts "idle"
$stdin.read

# Runs docs/examples/hold.rb as a service. tests/e2e/lib/example_table.py describes the protocol.
require "timeout"
require_relative "hold"
$stdout.sync = true
GC.disable # A finalizer would hide a leaked descriptor.

def work(token, check)
  check.call
  print "begin #{token}\n"
  order = File.read("control")
  raise "the work failed" if order == "f"
  Thread.current.kill if order == "c"
  sleep 0.01 while order == "l" && check.call
  fork { sleep 600 } if order == "o"
  if order == "e"
    Process.wait(fork || exit)
    work(token, check)
  end
  sleep 0.001
  print "end #{token}\n"
end

def locked_work = with_lock("job") { |token, check| work(token, check) }

return unless $PROGRAM_NAME == __FILE__ # Puma loads this file as a library.

case ARGV[0]
when "timeout"
  $stdin.each_line do
    Timeout.timeout(1) { locked_work }
  rescue Timeout::Error
    puts "timeout"
  ensure
    puts "returned"
  end
when "main"
  locked_work
else
  tasks, rounds = ARGV.map(&:to_i)
  Array.new(tasks) do
    Thread.new do
      rounds.times { locked_work }
    rescue StandardError => e
      print "error #{e}\n"
    end
  end.each(&:join)
end
puts "idle"
$stdin.read

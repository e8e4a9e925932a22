# Hold a lease while processing the lines of standard input.
# Usage: ruby lease.rb PATH SECONDS NOTE
path, seconds, note = ARGV
$stdout.sync = true

begin
  lease = File.open(path, "wx")
rescue Errno::EEXIST
  begin
    puts "held by #{File.read(path)[/^owner=(.*)$/, 1]}"
  rescue Errno::ENOENT
    # The holder has just released the lease.
  end
  exit 75
end

begin
  lease.sync = true
  lease.puts note
  lease.print "renew ", seconds, "s\n"
  $stdin.each_line do |item|
    lease.puts "renew"
    puts "processed #{item}"
  end
  lease.puts "release"
rescue SystemCallError => e
  warn "lost #{path}: #{e.message}"
  exit 79
end

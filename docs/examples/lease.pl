# Hold a lease while processing the lines of standard input.
# Usage: perl lease.pl PATH SECONDS NOTE
use v5.32;
use warnings;
use Fcntl;
use IO::Handle;

my ($path, $seconds, $note) = @ARGV;
sub lost { warn "lost $path: $!\n"; exit 79 }

my $lease;
unless (sysopen $lease, $path, O_CREAT | O_EXCL | O_WRONLY) {
    $!{EEXIST} or die "cannot acquire $path: $!\n";
    if (open my $report, '<', $path) {    # Fails if the holder has just released the lease.
        /^owner=(.*)/ and say "held by $1" while <$report>;
    }
    exit 75;
}
$_->autoflush for $lease, \*STDOUT;
say $lease "$note\nrenew ${seconds}s" or lost;
while (my $item = <STDIN>) {
    say $lease 'renew' or lost;
    print "processed $item";
}
say $lease 'release' or lost;

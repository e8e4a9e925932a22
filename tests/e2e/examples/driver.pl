# Runs docs/examples/hold.pl as a service. tests/e2e/lib/example_table.py describes the protocol.
use v5.32;
use threads;
require($0 =~ s/driver\.pl$/hold.pl/r);
$| = 1;

sub work {
    my ($token) = @_;
    print "begin $token\n";
    open my $control, '<', 'control' or die "cannot open control: $!\n";
    my $order = getc $control;
    die "the work failed\n" if $order eq 'f';
    threads->exit if $order eq 'c';
    select undef, undef, undef, 0.001;
    print "end $token\n";
}

my ($tasks, $rounds) = @ARGV;
sub task { eval { with_lock('job', \&work) } or print "error $@" for 1 .. $rounds }
$_->join for map { threads->create(\&task) } 1 .. $tasks;
say 'idle';
<STDIN>;

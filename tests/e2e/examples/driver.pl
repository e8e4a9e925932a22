# Runs docs/examples/hold.pl as a service. tests/e2e/lib/example_table.py describes the protocol.
use v5.32;
use threads;
require($0 =~ s/driver\.pl$/hold.pl/r);
$| = 1;

sub work {
    my ($token, $check) = @_;
    $check->();
    print "begin $token\n";
    open my $control, '<', 'control' or die "cannot open control: $!\n";
    my $order = getc $control;
    die "the work failed\n" if $order eq 'f';
    select undef, undef, undef, 0.01 while $order eq 'l' && $check->();
    exit !sleep 600 if $order eq 'o' && !fork;
    if ($order eq 'e') {
        fork or die "the child leaves the block\n";
        wait;
        work(@_);
    }
    threads->exit if $order eq 'c';
    select undef, undef, undef, 0.001;
    print "end $token\n";
}

my ($tasks, $rounds) = @ARGV;
sub task { eval { with_lock('job', \&work) } or print "error $@" for 1 .. $rounds }
if ($tasks eq 'timeout') {
    $SIG{ALRM} = sub { die "timeout\n" };
    while (<STDIN>) {
        eval { alarm 1; with_lock('job', \&work); alarm 0; 1 } or print $@;
        say 'returned';
    }
} elsif ($tasks eq 'main') {
    $SIG{CHLD} = sub { };
    with_lock('job', \&work);
} else {
    $_->join for map { threads->create(\&task) } 1 .. $tasks;
}
say 'idle';
<STDIN>;

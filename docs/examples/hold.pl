# Hold a lock while the work runs. Mount with lost=TERM,grace=5s,lost_scope=renewed to stop it after a loss.
use v5.32;
use warnings;

sub with_lock {
    my ($name, $work) = @_;
    open my $lock, '+<', "/locks/.wait=30s/$name" or die "cannot lock $name: $!\n";
    chomp(my $token = <$lock> // die "lost $name: $!\n");
    return $work->($token);    # Perl closes $lock when it goes out of scope.
}

1;

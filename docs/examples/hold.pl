# Hold a lock while the work runs. The mount stops the work after a loss.
use v5.32;
use warnings;
use Fcntl 'LOCK_UN';
use IO::Handle;

# Calls the work with the token and a check that dies after a loss.
# Dies with $! set to EAGAIN if the lock stays busy, and to ETIMEDOUT in an outage.
sub with_lock {
    my ($name, $work) = @_;
    my ($pid, $lock, @result) = $$;
    until (open $lock, '+<', "/locks/.wait=30s/$name") {
        $!{EINTR} or die "cannot lock $name: $!\n";
    }
    chomp(my $token = <$lock> // die "lost $name: $!\n");
    my $succeeded = eval { @result = $work->($token, sub { $lock->sync or die "lost $name: $!\n" }); 1 };
    flock $lock, LOCK_UN if $$ == $pid;    # A forked child must neither keep nor release the lock.
    die $@ unless $succeeded;
    return wantarray ? @result : $result[-1];
}

1;

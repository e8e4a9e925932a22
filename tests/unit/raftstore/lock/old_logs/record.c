/* Print the transcript of DIRECTORY/level-LEVEL.txt.  The script `record` builds and runs this. */
#include <stdio.h>
#include <stdlib.h>

#include "tests/unit/raftstore/lock/old_log.h"

int main(int argc, char **argv)
{
    if (argc != 3)
        return 2;
    char *log = old_log_read(argv[1], (unsigned)strtoul(argv[2], nullptr, 10));
    char *transcript = old_log_replay(log, /* snapshots= */ true);
    bool failed = fputs(transcript, stdout) < 0 || fflush(stdout) != 0;
    free(log);
    free(transcript);
    return failed;
}

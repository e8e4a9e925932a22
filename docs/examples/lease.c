/* Hold a lease while processing the lines of standard input.
 * Usage: cc -o lease lease.c && ./lease PATH SECONDS NOTE */
#include <err.h>
#include <errno.h>
#include <stdio.h>
#include <string.h>

static void print_holder(const char *path)
{
    char line[2048];
    FILE *report = fopen(path, "r"); /* Fails if the holder has just released the lease. */
    if (report == NULL)
        return;
    while (fgets(line, sizeof line, report) != NULL) {
        if (strncmp(line, "owner=", 6) == 0)
            printf("held by %s", line + 6);
    }
    fclose(report);
}

int main(int argc, char **argv)
{
    char item[2048];
    if (argc != 4)
        errx(2, "usage: lease PATH SECONDS NOTE");
    FILE *lease = fopen(argv[1], "wx");
    if (lease == NULL && errno == EEXIST) {
        print_holder(argv[1]);
        return 75;
    }
    if (lease == NULL || fprintf(lease, "%s\nrenew %ss\n", argv[3], argv[2]) < 0 ||
        fflush(lease) != 0)
        err(1, "cannot acquire %s", argv[1]);
    while (fgets(item, sizeof item, stdin) != NULL) {
        if (fputs("renew\n", lease) < 0 || fflush(lease) != 0)
            err(79, "lost %s", argv[1]);
        printf("processed %s", item);
        fflush(stdout);
    }
    if (fputs("release\n", lease) < 0 || fclose(lease) != 0)
        err(79, "lost %s", argv[1]);
    return 0;
}

/* Configures and starts this host's mount on /locks. */
#include "tools/cli/setup/host.h"

#include "raftstore/base/text_file.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#define FILE_BYTES_MAX 65536u
#define HEAD           "# The locks on " MACHINE_LOCKS ": see holdfast.conf(5).\nsource "
#define TAIL           "\ntls " MACHINE_MOUNT_TLS "\n"

int machine_mount(const char *source)
{
    const char *const argv[] = {"mount.holdfast", "--config", MACHINE_MOUNT_CONF, MACHINE_LOCKS,
                                NULL};
    int code = machine_make_dir("/etc/holdfast/mounts", 0755);
    if (code == EXIT_DONE && access(MACHINE_MOUNT_CONF, F_OK) < 0) {
        char *text = xasprintf(HEAD "%s" TAIL, source);
        code = machine_write(MACHINE_MOUNT_CONF, text, strlen(text), 0644);
        free(text);
    }
    if (code == EXIT_DONE)
        code = machine_make_dir(MACHINE_LOCKS, 0755);
    if (code != EXIT_DONE)
        return code;
    char *cluster = cli_cluster_of(MACHINE_LOCKS);
    bool mounted = cluster != NULL;
    free(cluster);
    if (mounted)
        return EXIT_DONE;
    if (machine_has_systemd())
        return machine_start_service("holdfast-mount@locks");
    if (machine_run(argv) == 0)
        return EXIT_DONE;
    return cli_fail(EXIT_OS,
                    MACHINE_LOCKS " can't be mounted, as is said above: mend that, and type "
                                  "the same again");
}

/* Read the node addresses from the mount's generated configuration.
 *
 * Return: an owned string; NULL if the file is missing or was edited by hand and must not be
 * changed. */
static char *read_source(void)
{
    struct buf old = BUF_INIT;
    size_t head = strlen(HEAD);
    char *source = NULL;
    if (text_file_read(MACHINE_MOUNT_CONF, FILE_BYTES_MAX, &old) == 0 && old.size > head &&
        memcmp(old.data, HEAD, head) == 0) {
        buf_add(&old, "", 1);
        char *begin = (char *)old.data + head, *tail = strchr(begin, '\n');
        if (tail != NULL && strcmp(tail, TAIL) == 0) {
            *tail = '\0';
            source = xstrdup(begin);
        }
    }
    buf_deinit(&old);
    return source;
}

static void write_source(const char *source)
{
    char *text = xasprintf(HEAD "%s" TAIL, source);
    (void)unlink(MACHINE_MOUNT_CONF ".learned");
    if (machine_write(MACHINE_MOUNT_CONF ".learned", text, strlen(text), 0644) == EXIT_DONE)
        (void)rename(MACHINE_MOUNT_CONF ".learned", MACHINE_MOUNT_CONF);
    free(text);
}

void machine_mount_learn(const char *client)
{
    char *source = read_source();
    if (source == NULL)
        return;
    char *others = xasprintf(",%s,", source), *own = xasprintf(",%s,", client);
    if (strstr(others, own) == NULL) {
        char *all = xasprintf("%s,%s", source, client);
        write_source(all);
        free(all);
    }
    free(own);
    free(others);
    free(source);
}

void machine_mount_change(const char *source)
{
    char *old = read_source();
    if (old != NULL)
        write_source(source);
    free(old);
}

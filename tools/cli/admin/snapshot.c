/* `holdfast snapshot save`: atomically writes the cluster's state to a SQLite database. */
#include "tools/cli/admin/admin.h"
#include "tools/cli/core/wait.h"

#include "raftstore/base/durable_file.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

struct saving {
    int fd;
    uint64_t size;  /* Bytes written so far. */
    uint64_t index; /* Log index of the snapshot. */
    int error;      /* 0, or a negative errno; -EPROTO if the snapshot is incomplete. */
    bool whole;
};

[[nodiscard]] static int write_all(int fd, const uint8_t *data, size_t size)
{
    while (size > 0) {
        ssize_t n = write(fd, data, size);
        if (n < 0 && errno == EINTR)
            continue;
        if (n < 0)
            return -errno;
        data += n;
        size -= (size_t)n;
    }
    return 0;
}

static void on_chunk(void *arg, const struct client_reply *reply)
{
    struct saving *s = arg;
    const Hf__SnapshotChunk *chunk = reply->chunk;
    if (chunk == NULL || s->error != 0)
        return;
    if (chunk->offset != s->size) {
        s->error = -EPROTO; /* A chunk is missing. */
        return;
    }
    s->error = write_all(s->fd, chunk->data.data, chunk->data.len);
    s->size += chunk->data.len;
    if (chunk->index != 0)
        s->index = chunk->index;
    s->whole = chunk->last && (chunk->size == 0 || chunk->size == s->size);
}

int snapshot_commit(int fd, const char *temporary, const char *file)
{
    int rv = fsync(fd) < 0 ? -errno : 0;
    if (close(fd) < 0 && rv == 0)
        rv = -errno;
    if (rv == 0 && rename(temporary, file) < 0)
        rv = -errno;
    return rv == 0 ? durable_file_sync_parent(file) : rv;
}

static int finish(struct saving *s, const char *temporary, const char *file)
{
    if (s->error == 0 && !s->whole)
        s->error = -EPROTO;
    if (s->error == 0)
        s->error = snapshot_commit(s->fd, temporary, file);
    else
        (void)close(s->fd);
    return s->error;
}

int snapshot_save(struct cli *cli, const char *what, const char *file, bool prints)
{
    RETURN_IF_FAILED(cli_connect(cli, false));
    RETURN_IF_FAILED(cli_need_quorum(cli, what));
    Hf__Admin admin = HF__ADMIN__INIT;
    struct saving s = {0};
    char temporary[PATH_MAX], text[300] = "";
    if ((size_t)snprintf(temporary, sizeof temporary, "%s.part-%ld", file, (long)getpid()) >=
        sizeof temporary)
        return cli_fail(EXIT_USAGE, "snapshot save: the file name is too long");
    s.fd = open(temporary, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    if (s.fd < 0)
        return cli_fail(EXIT_CANT_WRITE, "%s: %s", temporary, strerror(errno));
    admin.what = HF__ADMIN__WHAT__SNAPSHOT;
    cli_restart_timeout(cli); /* The client library allows each chunk the time that is left. */
    int status = cli_admin(cli, &admin, on_chunk, &s, text, sizeof text);
    if (status != 0) {
        (void)close(s.fd);
        (void)unlink(temporary);
        return cli_fail_status(cli, status, what, text);
    }
    if (finish(&s, temporary, file) < 0) {
        (void)unlink(temporary); /* Already renamed if only the directory sync failed. */
        return cli_fail(EXIT_CANT_WRITE, "%s: %s", file,
                        s.error == -EPROTO ? "the snapshot is incomplete; try again"
                                           : strerror(-s.error));
    }
    if (!prints)
        return EXIT_DONE;
    if (cli->json)
        return print_json(json_pack("{s:s, s:I, s:I}", "file", file, "bytes", (json_int_t)s.size,
                                    "index", (json_int_t)s.index));
    (void)printf("%s: %llu bytes, the state at log index %llu\n", file, (unsigned long long)s.size,
                 (unsigned long long)s.index);
    return EXIT_DONE;
}

int cli_snapshot(struct cli *cli, const struct cli_options *options, int n, char **words)
{
    (void)options;
    if (n != 2 || strcmp(words[0], "save") != 0 || words[1][0] == '\0')
        return cli_fail(EXIT_USAGE, "usage: holdfast snapshot save FILE");
    return snapshot_save(cli, "snapshot save", words[1], true);
}

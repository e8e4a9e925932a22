/* Formats small files for `holdfast show` and `holdfast ls`. */
#include "tools/cli/locks/locks.h"

#include "raftstore/base/json_set.h"

#include <stdio.h>
#include <string.h>

bool node_is_file(const Hf__Node *node)
{
    return node->file != NULL && node->holds_total == 0 && node->waiters_total == 0;
}

static json_t *time_json(uint64_t wall_ms)
{
    char text[32];
    return json_string(text_of_wall(wall_ms, text));
}

json_t *file_json(const Hf__File *f, bool with_text)
{
    json_t *o = json_object();
    json_set_number(o, "size", f->size);
    json_set_number(o, "perm", f->perm);
    json_set_number(o, "uid", f->uid);
    json_set_number(o, "gid", f->gid);
    json_set_number(o, "links", f->n_links);
    json_set(o, "written", time_json(f->mtime_ns / NS_PER_MS));
    json_set(o, "changed", time_json(f->changed_wall_ms));
    if (with_text)
        json_set(o, "text", text_json(pack_bytes(f->text)));
    return o;
}

/* Print a file's contents, indented further than any field so that they cannot be mistaken for one.
 */
static void print_text(struct bytes text)
{
    const char *p = text.data, *end = text.size > 0 ? p + text.size : p;
    while (p != end) {
        const char *newline = memchr(p, '\n', (size_t)(end - p));
        const char *stop = newline != NULL ? newline : end;
        struct buf line = BUF_INIT;
        text_add(&line, bytes_of(p, (size_t)(stop - p)));
        (void)printf("    %.*s\n", (int)line.size, line.size > 0 ? (char *)line.data : "");
        buf_deinit(&line);
        p = newline != NULL ? newline + 1 : end;
    }
}

void print_file(const Hf__File *f)
{
    char written[32];
    (void)printf("file of %llu byte%s, mode %04o, uid %u, gid %u", (unsigned long long)f->size,
                 f->size == 1 ? "" : "s", f->perm, f->uid, f->gid);
    if (f->n_links > 1)
        (void)printf(", %u names", f->n_links);
    (void)printf("\n  %-10s %s\n", "written", text_of_wall(f->mtime_ns / NS_PER_MS, written));
    if (f->text.len == 0)
        return;
    (void)printf("  text\n");
    print_text(pack_bytes(f->text));
}

void file_table_init(struct table *t)
{
    static const char *const heading[] = {"FILE", "SIZE", "MODE", "UID", "GID", "WRITTEN"};
    table_init(t, sizeof heading / sizeof heading[0], heading);
}

void file_table_add(struct table *t, const Hf__Node *node)
{
    const Hf__File *f = node->file;
    char written[32];
    table_add(t, pack_bytes(node->path));
    table_addf(t, "%llu", (unsigned long long)f->size);
    table_addf(t, "%04o", f->perm);
    table_addf(t, "%u", f->uid);
    table_addf(t, "%u", f->gid);
    table_add(t, bytes_str(text_of_wall(f->mtime_ns / NS_PER_MS, written)));
}

void explain_blocking_file(const char *path)
{
    (void)fflush(stdout);
    (void)cli_fail(0,
                   "%s is a small file, so O_EXCL fails on every host; if the name is meant for a "
                   "lease, remove the file with rm on a mount",
                   path);
}

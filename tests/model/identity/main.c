/* Seeded random test of file identity in the lock table.
 *
 *     model_identity FIRST_SEED LAST_SEED COMMANDS
 *
 * Three tables apply each command: a plain one, one that is often exported and imported, and a
 * muted one.  They must agree, and the plain one must satisfy lock_check() and the oracle.  A run
 * of a single seed prints every command and the resulting state. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "raftstore/base/buf.h"
#include "raftstore/lock/restore.h"
#include "tests/model/identity/clients.h"
#include "tests/model/identity/oracle.h"

#define IMPORT_EVERY 7

struct run {
    struct lock_table *plain, *imported, *muted;
    struct clients clients;
    struct oracle oracle;
    struct state states[2];
    bool trace;
};

static int import_row(void *arg, const struct lock_row *row)
{
    return lock_import_row(arg, row);
}

static bool same_digest(const struct lock_table *a, const struct lock_table *b)
{
    struct lock_digest x = lock_digest(a), y = lock_digest(b);
    return x.lo == y.lo && x.hi == y.hi;
}

static bool same_result(const struct lock_result *a, const struct lock_result *b)
{
    return a->code == b->code && a->token == b->token && a->file_id == b->file_id;
}

static bool same_effects(const struct lock_effects *a, const struct lock_effects *b)
{
    bool same = same_result(&a->result, &b->result) && a->n == b->n;
    for (size_t i = 0; i < a->n && same; i++) {
        const struct lock_effect *x = &a->list[i], *y = &b->list[i];
        same = x->type == y->type && x->code == y->code && x->session_id == y->session_id &&
               x->token == y->token && x->fencing_token == y->fencing_token &&
               x->file_id == y->file_id && bytes_equal(x->path, y->path) &&
               bytes_equal(x->path2, y->path2);
    }
    return same;
}

static const char *check_replicas(struct run *r, uint64_t index, const struct step *step)
{
    struct lock_effects got;
    lock_step(r->imported, index, step->command, &got);
    if (!same_effects(step->effects, &got) || !same_digest(r->plain, r->imported))
        return "the imported table differs";
    lock_step(r->muted, index, step->command, &got);
    if (got.n != 0 || !same_result(&step->effects->result, &got.result))
        return "the muted table responds differently";
    if (index % IMPORT_EVERY != 0)
        return NULL;
    lock_table_mute(r->muted, false);
    if (!same_digest(r->plain, r->muted))
        return "the muted table has a different digest";
    lock_table_mute(r->muted, true);
    lock_table_free(r->imported);
    r->imported = lock_table_new();
    if (lock_export(r->plain, import_row, r->imported) != 0 || lock_import_finish(r->imported) != 0)
        return "the exported table cannot be imported";
    return NULL;
}

static void print_command(uint64_t index, const struct lock_command *c)
{
    printf("command %" PRIu64 ": session=%" PRIu64 " op=%d", index, c->session_id, c->op);
    for (unsigned i = 0; i < c->n_paths; i++)
        printf(" %s", (const char *)c->paths[i].data);
    printf(" flags=%#x kind=%d mode=%d owner=%s token=%" PRIu64 " wait=%" PRIu64 " parent=%" PRIx64
           " file=%" PRIu64 " replaced=%" PRIu64 "\n",
           c->flags, c->kind, c->mode, c->owner.size > 0 ? (const char *)c->owner.data : "",
           c->token, c->wait_ms, c->parent_id, c->file_id, c->replaced_token);
    (void)fflush(stdout); /* The command may fail an assertion. */
}

static const char *run_command(struct run *r, uint64_t index)
{
    struct state *before = &r->states[index % 2], *after = &r->states[(index + 1) % 2];
    struct lock_effects effects;
    struct step step = {before, after, clients_next(&r->clients, before), &effects};
    if (r->trace)
        print_command(index, step.command);
    lock_step(r->plain, index, step.command, &effects);
    state_read(after, r->plain);
    if (r->trace) {
        printf("  result: %s\n", lock_code_name(effects.result.code));
        state_print(after);
    }
    const char *why = lock_check(r->plain);
    why = why != NULL ? why : oracle_check(&r->oracle, &step);
    why = why != NULL ? why : check_replicas(r, index, &step);
    clients_result(&r->clients, &effects.result);
    return why;
}

static bool run_seed(uint64_t seed, uint64_t n_commands, bool trace)
{
    struct run *r = xcalloc(1, sizeof *r);
    const char *why = NULL;
    r->plain = lock_table_new();
    r->imported = lock_table_new();
    r->muted = lock_table_new();
    r->trace = trace;
    lock_table_mute(r->muted, true);
    clients_init(&r->clients, seed);
    for (uint64_t index = 1; index <= n_commands && why == NULL; index++) {
        why = run_command(r, index);
        if (why != NULL)
            printf("FAILED: %s; replay with: %" PRIu64 " %" PRIu64 " %" PRIu64 "\n", why, seed,
                   seed, index);
    }
    lock_table_free(r->plain);
    lock_table_free(r->imported);
    lock_table_free(r->muted);
    free(r);
    return why == NULL;
}

static bool parse_number(const char *text, uint64_t *ret)
{
    char *end;
    *ret = strtoull(text, &end, 10);
    return end != text && *end == '\0';
}

int main(int argc, char **argv)
{
    uint64_t first, last, n_commands, n_failed = 0;
    if (argc != 4 || !parse_number(argv[1], &first) || !parse_number(argv[2], &last) ||
        !parse_number(argv[3], &n_commands) || first > last) {
        fprintf(stderr, "usage: %s FIRST_SEED LAST_SEED COMMANDS\n", argv[0]);
        return 2;
    }
    for (uint64_t seed = first; seed <= last; seed++) {
        printf("seed %" PRIu64 "\n", seed); /* Identifies the seed if an assertion fails. */
        (void)fflush(stdout);
        n_failed += !run_seed(seed, n_commands, first == last);
    }
    printf("seeds: %" PRIu64 " passed, %" PRIu64 " failed\n", last - first + 1 - n_failed,
           n_failed);
    return n_failed > 0;
}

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
#include "tests/model/identity/clients.h"
#include "tests/model/identity/lapsed.h"
#include "tests/model/identity/oracle.h"
#include "tests/model/replicas.h"

struct run {
    struct replicas replicas;
    struct clients clients;
    struct oracle oracle;
    struct state states[2];
    bool trace;
};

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
    const char *why = lapsed_check(r->replicas.plain, index, step.command);
    if (why != NULL)
        return why;
    why = replicas_step(&r->replicas, index, step.command, &effects);
    state_read(after, r->replicas.plain);
    if (r->trace) {
        printf("  result: %s\n", lock_code_name(effects.result.code));
        state_print(after);
    }
    why = why != NULL ? why : oracle_check(&r->oracle, &step);
    clients_result(&r->clients, &effects.result);
    return why;
}

static bool run_seed(uint64_t seed, uint64_t n_commands, bool trace)
{
    struct run *r = xcalloc(1, sizeof *r);
    const char *why = NULL;
    replicas_init(&r->replicas);
    r->trace = trace;
    clients_init(&r->clients, seed);
    for (uint64_t index = 1; index <= n_commands && why == NULL; index++) {
        why = run_command(r, index);
        if (why != NULL)
            printf("FAILED: %s; replay with: %" PRIu64 " %" PRIu64 " %" PRIu64 "\n", why, seed,
                   seed, index);
    }
    replicas_deinit(&r->replicas);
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

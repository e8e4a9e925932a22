/* Tests the lock table against the reference model.
 *
 *     model [--seed N | --seeds A-B] [--commands N] [--check-every N] [--trace]
 *
 * Each seed generates random commands for four tables: the model, a real table, a table that is
 * periodically exported and imported, and a muted table.  Results, effects and the digests of the
 * real tables must match after each command.  The muted table's digest is compared periodically. */
#include <errno.h>
#include <getopt.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "raftstore/lock/restore.h"
#include "tests/model/compare.h"
#include "tests/model/generate.h"

struct options {
    uint64_t seed_first;
    uint64_t seed_last;
    uint64_t commands;
    uint64_t check_every;
    bool trace;
};

struct tables {
    struct lock_table *plain;
    struct lock_table *again; /* Exported and imported. */
    struct lock_table *mute;
};

static uint64_t seen[32]; /* Count of each result code, to show the generator's coverage. */

static int import_row(void *arg, const struct lock_row *row)
{
    return lock_import_row(arg, row);
}

static struct lock_table *import(const struct lock_table *from)
{
    struct lock_table *t = lock_table_new();
    if (lock_export(from, import_row, t) != 0 || lock_import_finish(t) != 0) {
        printf("an exported table can't be imported\n");
        lock_table_free(t);
        return NULL;
    }
    return t;
}

static bool sound(struct model *m, const struct lock_table *t)
{
    const char *why = lock_check(t);
    if (why != NULL)
        printf("lock_check: %s\n", why);
    bool kept = m_trees_are_kept(m);
    if (!kept)
        printf("a hold conflicts with another owner's tree lock\n");
    return why == NULL && kept && compare_state(m, t);
}

static bool same_digest(const struct lock_table *a, const struct lock_table *b)
{
    struct lock_digest x = lock_digest(a), y = lock_digest(b);
    return x.lo == y.lo && x.hi == y.hi;
}

/* The muted table must reach the same state without emitting effects. */
static bool follow(const struct tables *all,
                   uint64_t step,
                   const struct lock_command *c,
                   const struct lock_result *want,
                   bool look)
{
    struct lock_effects got;
    lock_step(all->mute, step, c, &got);
    bool same = got.n == 0 && got.result.code == want->code && got.result.token == want->token;
    if (look) {
        lock_table_mute(all->mute, false);
        same = same && same_digest(all->plain, all->mute);
        lock_table_mute(all->mute, true);
    }
    if (!same)
        printf("the mute table differs\n");
    return same;
}

static bool run_step(const struct options *o,
                     struct generator *g,
                     struct model *m,
                     struct tables *all,
                     uint64_t step)
{
    struct lock_command c;
    struct lock_result want;
    struct lock_effects got;
    generator_next(g, m, &c);
    if (o->trace)
        print_command(&c);
    model_step(m, step, &c, &want);
    lock_step(all->plain, step, &c, &got);
    bool same = compare_step(m, &want, &got);
    lock_step(all->again, step, &c, &got);
    if (same && !compare_step(m, &want, &got)) {
        printf("only the imported table differs\n");
        same = false;
    }
    bool look = step % o->check_every == 0;
    if (same && look)
        same = sound(m, all->plain);
    if (same && !same_digest(all->plain, all->again)) {
        printf("the digests differ\n");
        same = false;
    }
    same = same && follow(all, step, &c, &want, look);
    if (same && random_below(&g->random, 100) == 0) {
        struct lock_table *fresh = import(all->again);
        lock_table_free(all->again);
        all->again = fresh;
        same = fresh != NULL && sound(m, fresh);
    }
    if (!same) {
        print_command(&c);
        print_state(m);
    }
    seen[want.code < 32 ? want.code : 31]++;
    generator_result(g, &c, &want);
    return same;
}

static bool run_seed(const struct options *o, uint64_t seed)
{
    struct generator g;
    struct model *m = model_new();
    struct tables all = {lock_table_new(), lock_table_new(), lock_table_new()};
    bool same = true;
    lock_table_mute(all.mute, true);
    generator_init(&g, seed);
    for (uint64_t step = 1; step <= o->commands && same; step++) {
        same = run_step(o, &g, m, &all, step);
        if (!same)
            printf("FAILED: seed %" PRIu64 ", step %" PRIu64 "; replay: --seed %" PRIu64
                   " --commands %" PRIu64 "\n",
                   seed, step, seed, step);
    }
    generator_deinit(&g);
    model_free(m);
    lock_table_free(all.plain);
    lock_table_free(all.again);
    lock_table_free(all.mute);
    return same;
}

static bool parse(const char *s, char **ret_end, uint64_t *ret)
{
    errno = 0;
    *ret = strtoull(s, ret_end, 10);
    return errno == 0 && *ret_end != s;
}

static bool parse_options(int argc, char **argv, struct options *o)
{
    static const struct option names[] = {
        {"seed", required_argument, NULL, 's'},     {"seeds", required_argument, NULL, 'r'},
        {"commands", required_argument, NULL, 'c'}, {"check-every", required_argument, NULL, 'k'},
        {"trace", no_argument, NULL, 't'},          {0}};
    int option;
    while ((option = getopt_long(argc, argv, "", names, NULL)) != -1) {
        char *end = NULL;
        bool ok = true;
        if (option == 's') {
            ok = parse(optarg, &end, &o->seed_first) && *end == 0;
            o->seed_last = o->seed_first;
        } else if (option == 'r') {
            ok = parse(optarg, &end, &o->seed_first) && *end == '-' &&
                 parse(end + 1, &end, &o->seed_last) && *end == 0;
        } else if (option == 'c') {
            ok = parse(optarg, &end, &o->commands) && *end == 0;
        } else if (option == 'k') {
            ok = parse(optarg, &end, &o->check_every) && *end == 0 && o->check_every > 0;
        } else if (option == 't') {
            o->trace = true;
        } else {
            ok = false;
        }
        if (!ok)
            return false;
    }
    return optind == argc;
}

int main(int argc, char **argv)
{
    struct options o = {.seed_first = 1, .seed_last = 300, .commands = 4000, .check_every = 16};
    unsigned passed = 0, failed = 0;
    if (!parse_options(argc, argv, &o)) {
        fprintf(stderr,
                "usage: %s [--seed N | --seeds A-B] [--commands N] [--check-every N] [--trace]\n",
                argv[0]);
        return 2;
    }
    printf("seed range: %" PRIu64 "-%" PRIu64 "\n", o.seed_first, o.seed_last);
    for (uint64_t seed = o.seed_first; seed <= o.seed_last && failed == 0; seed++) {
        if (run_seed(&o, seed))
            passed++;
        else
            failed++;
    }
    printf("answers:");
    for (unsigned i = 0; i < 32; i++) {
        if (seen[i] > 0)
            printf(" %s=%" PRIu64, lock_code_name((enum lock_code)i), seen[i]);
    }
    printf("\nseeds: %u passed, %u failed\n", passed, failed);
    return failed > 0;
}

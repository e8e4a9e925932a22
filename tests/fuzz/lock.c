/* Fuzz target that compares the lock table with the reference model (tests/model).
 *
 * All results and effects must match, all invariants must hold, and a table that is periodically
 * exported and imported must keep the same digest.  Two more passes raise the feature level to 5
 * and to 8 during the run, and compare three replicas instead (level5.h, level8.h).
 *
 * Input: two bytes that configure the run, then four bytes per command. */
#include "tests/fuzz/fuzz.h"

#include "raftstore/lock/restore.h"
#include "tests/fuzz/level5.h"
#include "tests/fuzz/level8.h"
#include "tests/model/compare.h"
#include "tests/model/generate.h"
#include "tests/model/replicas.h"

#define COMMANDS_MAX 400u

static int import_row(void *arg, const struct lock_row *row)
{
    return lock_import_row(arg, row);
}

static struct lock_table *reborn(struct lock_table *t)
{
    struct lock_table *fresh = lock_table_new();
    fuzz_require(lock_export(t, import_row, fresh) == 0 && lock_import_finish(fresh) == 0,
                 "an exported table can't be imported");
    lock_table_free(t);
    return fresh;
}

static void check(struct model *m, const struct lock_table *t)
{
    const char *broken = lock_check(t);
    fuzz_require(broken == NULL, "%s", broken);
    fuzz_require(compare_state(m, t), "the table is not the model's");
}

static uint64_t feed_number(struct feed *f, unsigned n_bytes)
{
    uint64_t number = 0;
    for (unsigned i = 0; i < n_bytes; i++)
        number |= (uint64_t)feed_u8(f) << (8 * i);
    return number;
}

/* The model only guides the generator here.  Its state drifts away from that of the table. */
static void run_at_level(struct feed f,
                         uint32_t level,
                         struct lock_command (*vary)(const struct lock_command *))
{
    /* Wait leases use up session ids, so the table's ids differ from the model's. */
    struct {
        uint64_t in_model, in_table;
    } sessions[COMMANDS_MAX];
    unsigned n_sessions = 0;
    struct generator g;
    struct model *m = model_new();
    struct replicas replicas;
    uint64_t about = feed_number(&f, 2), index = 0;
    uint64_t rise_at = 1 + about % (1 + (size_t)(f.end - f.next) / 16); /* In the first quarter. */
    generator_init(&g, about);
    replicas_init(&replicas);
    for (unsigned step = 1; step <= COMMANDS_MAX && !feed_is_empty(&f); step++) {
        struct lock_command c, raise = level5_raise(about);
        struct lock_result modeled;
        struct lock_effects got;
        raise.level = level;
        const char *why = step == rise_at ? replicas_step(&replicas, ++index, &raise, &got) : NULL;
        g.random.state = feed_number(&f, 4);
        generator_next(&g, m, &c);
        model_step(m, step, &c, &modeled);
        struct lock_command varied = vary(&c);
        for (unsigned i = 0; i < n_sessions; i++)
            if (sessions[i].in_model == c.session_id)
                varied.session_id = sessions[i].in_table;
        why = why != NULL ? why : replicas_step(&replicas, ++index, &varied, &got);
        if (why != NULL) {
            print_command(&varied);
            fuzz_fail("step %u of the level %u pass: %s", step, level, why);
        }
        if (c.op == LOCK_OP_SESSION_OPEN && modeled.code == LOCK_OK) {
            sessions[n_sessions].in_model = modeled.session_id;
            sessions[n_sessions++].in_table = got.result.session_id;
        }
        generator_result(&g, &c, &modeled);
    }
    replicas_deinit(&replicas);
    generator_deinit(&g);
    model_free(m);
}

static void run_against_model(struct feed f)
{
    struct generator g;
    struct model *m = model_new();
    struct lock_table *t = lock_table_new(), *again = lock_table_new();
    generator_init(&g, feed_number(&f, 2));
    for (unsigned step = 1; step <= COMMANDS_MAX && !feed_is_empty(&f); step++) {
        struct lock_command c;
        struct lock_result want;
        struct lock_effects got;
        uint64_t choice = feed_number(&f, 4);
        g.random.state = choice;
        generator_next(&g, m, &c);
        model_step(m, step, &c, &want);
        lock_step(t, step, &c, &got);
        bool same = compare_step(m, &want, &got);
        lock_step(again, step, &c, &got);
        same = same && compare_step(m, &want, &got);
        struct lock_digest a = lock_digest(t), b = lock_digest(again);
        if (!same || a.lo != b.lo || a.hi != b.hi) {
            print_command(&c);
            fuzz_fail("step %u differs", step);
        }
        if ((choice & 63) == 0)
            again = reborn(again);
        generator_result(&g, &c, &want);
    }
    check(m, t);
    again = reborn(again);
    check(m, again);
    generator_deinit(&g);
    model_free(m);
    lock_table_free(t);
    lock_table_free(again);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    run_against_model(feed_of(data, size));
    run_at_level(feed_of(data, size), LOCK_LEVEL_FAIRNESS, level5_vary);
    run_at_level(feed_of(data, size), LOCK_LEVEL_LIVENESS, level8_vary);
    return 0;
}

/* Tests which endings of holds a node reports as losses. */
#include "raftstore/node/node_losses.h"

#include "raftstore/base/clock.h"
#include "raftstore/lock/record.h"
#include "tests/unit/support/test.h"

#include <string.h>

#define LIBRARY   "http/a/app@web-1-42-0123456789abcdef"
#define EXPIRED   LOCK_ENDING_EXPIRED
#define RELEASED  LOCK_ENDING_RELEASED
#define BROKEN    LOCK_ENDING_BROKEN
#define SCHEDULED LOCK_JOB_SCHEDULED
#define LOSS(host, holder, reason)                                                                 \
    "host=\"" host "\",holder=\"" holder "\",reason=\"" reason "\"} 1005"
#define LIBRARY_LOSS LOSS("web-1", "library", "expired")
#define RUN_LOSS     LOSS("h", "run", "expired")

/* The end of one hold, and the sample that it gives. */
struct row {
    const char *owner;
    uint8_t ending;
    uint32_t ttl_ms;
    const char *sample; /* NULL if the ending is planned. */
    uint8_t job, handover;
    bool is_mount;
    uint32_t outcome;
    const char *note, *adopter, *request_id;
};

static const struct row rows[] = {
    {"h/1", EXPIRED, 0, LOSS("h", "mount", "expired"), .is_mount = true},
    {"h/1", BROKEN, 0, LOSS("h", "mount", "broken"), .is_mount = true},
    {"h/1", RELEASED, 0, NULL, .is_mount = true},
    {"h/1", EXPIRED, 1000, NULL, .is_mount = true},
    {"h/1", BROKEN, 1000, NULL, .is_mount = true},

    {"cli", EXPIRED, 1000, NULL, .job = LOCK_JOB_NONE},
    {"cli", RELEASED, 1000, NULL, .job = LOCK_JOB_NONE},
    {"cli", EXPIRED, 0, RUN_LOSS, .job = LOCK_JOB_ON_DEMAND},
    {"cli", EXPIRED, 1000, RUN_LOSS, .job = SCHEDULED},
    {"cli", EXPIRED, 1000, NULL, .job = SCHEDULED, .note = "ended with status 0, kept"},
    {"cli", BROKEN, 1000, NULL, .job = SCHEDULED, .note = "ended with status 0, kept"},
    {"cli", RELEASED, 0, NULL, .outcome = LOCK_OUTCOME_EXITED + 1},
    {"cli", RELEASED, 0, RUN_LOSS, .outcome = LOCK_OUTCOME_EXITED + 79},

    {"http/a/throttle", EXPIRED, 1000, NULL, .job = LOCK_JOB_NONE},
    {"http/a/123e4567-e89b-12d3-4456-426614174000", EXPIRED, 1000, NULL, .job = LOCK_JOB_NONE},
    {"http/a@b/1-42-0123456789abcdef", EXPIRED, 1000, NULL, .job = LOCK_JOB_NONE},
    {"http/a/script", RELEASED, 1000, NULL, .job = LOCK_JOB_NONE},
    {"http/a/script", RELEASED, 1000, LOSS("h", "library", "expired"), .request_id = "lost-1"},
    {"http/a/script", EXPIRED, 1000, LIBRARY_LOSS, .adopter = "app@web-1-7-0123456789abcdef"},

    {LIBRARY, EXPIRED, 1000, LIBRARY_LOSS, .job = LOCK_JOB_NONE},
    {LIBRARY, EXPIRED, 1000, LIBRARY_LOSS, .job = SCHEDULED},
    {LIBRARY, BROKEN, 1000, LOSS("web-1", "library", "broken"), .job = LOCK_JOB_NONE},
    {LIBRARY, EXPIRED, 1000, NULL, .job = SCHEDULED, .handover = LOCK_HANDOVER_FINISH},
    {LIBRARY, EXPIRED, 1000, NULL, .handover = LOCK_HANDOVER_DETACH},
    {LIBRARY, RELEASED, 1000, NULL, .request_id = "0123", .outcome = LOCK_OUTCOME_FAILED},
    {LIBRARY, RELEASED, 1000, LIBRARY_LOSS, .request_id = "lost-0123"},
    {LIBRARY, LOCK_ENDING_REPLACED, 1000, NULL, .job = LOCK_JOB_NONE},
};

static struct lock_table *table;

static struct bytes text_of(const char *text)
{
    return bytes_str(text != NULL ? text : "");
}

/* Apply a row's ending, at the cluster time 5 s. */
static void apply(struct node_losses *l, const struct row *row, int64_t offset_ns)
{
    const struct lock_record record = {
        .token = 7,
        .start_ns = NS_PER_S,
        .end_ns = 5 * NS_PER_S,
        .pid = strncmp(row->owner, "http/", 5) != 0,
        .kind = row->is_mount ? LOCK_KIND_FLOCK : LOCK_KIND_API,
        .job = row->job,
        .ending = row->ending,
        .texts = {[RECORD_OWNER] = bytes_str(row->owner),
                  [RECORD_HOST] = bytes_str("h"),
                  [RECORD_PROGRAM] = text_of(row->adopter),
                  [RECORD_NOTE] = text_of(row->note)},
        .account = bytes_str("user"),
        .ttl_ms = row->ttl_ms,
        .handover = row->handover,
    };
    const struct lock_command release = {
        .op = LOCK_OP_RELEASE, .outcome = row->outcome, .request_id = text_of(row->request_id)};
    node_losses_effects(l, table, &release,
                        &(struct lock_effects){.records = &record, .n_records = 1}, offset_ns);
}

/* Return true if the table has exactly this sample, or none if `sample` is NULL.  Empties the table. */
static bool take_sample(struct node_losses *l, const char *sample)
{
    struct buf out = BUF_INIT;
    lock_losses_metrics(&l->table, "loss", 0, &out);
    buf_add(&out, "", 1);
    bool matches = l->table.n == (sample != NULL ? 1u : 0u) &&
                   (sample == NULL || strstr((const char *)out.data, sample) != NULL);
    buf_deinit(&out);
    lock_losses_deinit(&l->table);
    return matches;
}

TEST(test_only_real_losses_give_a_sample)
{
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct node_losses l = {0};
        apply(&l, &rows[i], 1000 * NS_PER_S);
        if (!take_sample(&l, rows[i].sample))
            fail_msg("row %zu (%s) has the wrong result", i, rows[i].owner);
    }
}

TEST(test_a_loss_without_a_known_date_is_not_reported)
{
    struct node_losses l = {0};
    apply(&l, &rows[0], 0);
    assert_true(take_sample(&l, NULL));
}

TEST(test_the_other_locks_of_a_broken_set_count_as_broken)
{
    struct node_losses l = {0};
    apply(&l, &(struct row){.owner = LIBRARY, .ending = BROKEN, .ttl_ms = 1}, 1000 * NS_PER_S);
    apply(&l, &(struct row){.owner = LIBRARY, .ending = EXPIRED, .ttl_ms = 1}, 1000 * NS_PER_S);
    assert_true(take_sample(&l, LOSS("web-1", "library", "broken")));
}

static int create_table(void **state)
{
    (void)state;
    struct lock_effects effects;
    table = lock_table_new();
    lock_step(table, 1, &(struct lock_command){.op = LOCK_OP_LEVEL, .level = LOCK_LEVEL_JOBS},
              &effects);
    return 0;
}

static int free_table(void **state)
{
    (void)state;
    lock_table_free(table);
    return 0;
}

TEST_GROUP_FIXTURES(create_table, free_table);

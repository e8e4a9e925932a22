/* Tests the compatibility check of saved records that precedes a live upgrade. */
#include "fs/saved/saved.h"
#include "fs/saved/saved_compat.h"
#include "raftstore/wire/pack.h"

#include "saved.pb-c.h"

#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

/* Check one record. If `content` is NULL, use a valid inode record. */
static int judge(uint32_t kind, const char *content)
{
    struct records *r;
    struct buf packed = BUF_INIT;
    uint64_t place = 0;
    Saved__Inode inode = SAVED__INODE__INIT;
    inode.number = 7;
    pack_add(&packed, &inode.base);
    assert_int_equal(records_new(&r), 0);
    records_put(r, &place, kind, content != NULL ? bytes_str(content) : buf_bytes(&packed));
    records_commit(r);
    int result = saved_check_compat(r);
    records_close(r);
    buf_deinit(&packed);
    return result;
}

static void known_records_are_accepted(void **state)
{
    (void)state;
    assert_int_equal(judge(SAVED_INODE, NULL), 0);
    assert_int_equal(judge(SAVED_REQUEST, "any bytes"), 0);
    assert_int_equal(judge(SAVED_MOUNT - 1, "the client's"), 0);
}

static void corrupt_records_are_rejected(void **state)
{
    (void)state;
    assert_int_equal(judge(SAVED_INODE, "\x0a\xff"), -EBADMSG);
}

static void records_of_a_newer_version_are_rejected(void **state)
{
    (void)state;
    assert_int_equal(judge(SAVED_KINDS_END, NULL), -EBADMSG);
    assert_int_equal(judge(UINT32_MAX, NULL), -EBADMSG);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(known_records_are_accepted),
        cmocka_unit_test(corrupt_records_are_rejected),
        cmocka_unit_test(records_of_a_newer_version_are_rejected),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

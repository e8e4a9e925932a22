/* Unit tests of raftstore/listener/old_mounts.c: when the leader refuses to rename a directory. */
#include "tests/unit/raftstore/listener/access_world.h"
#include "tests/unit/raftstore/listener/listener_harness.h"
#include "tests/unit/support/test.h"

#define OLD_MOUNT  "mount.holdfast/0.2.0"
#define NEW_MOUNT  "mount.holdfast/0.3.0"
#define UNUSED_SEQ 1000
#define ROOT_ID    1

/* The table has the directory "d", which contains the file "d/f". */
static struct world world;
static struct listener_test test;
static struct raw caller, other;
static bool is_ready;

static struct access_state state_of(void *arg)
{
    (void)arg;
    return (struct access_state){world.table, true, is_ready};
}

static void greet(struct raw *r, const char *agent, uint32_t level)
{
    Hf__ClientFrame frame = HF__CLIENT_FRAME__INIT;
    Hf__ClientHello hello = HF__CLIENT_HELLO__INIT;
    hello.version = hello.version_min = WIRE_VERSION;
    hello.agent = (char *)(uintptr_t)agent;
    hello.level = level;
    frame.body_case = HF__CLIENT_FRAME__BODY_HELLO;
    frame.hello = &hello;
    raw_connect(r, listener_port(test.listener));
    raw_send_message(r, &frame.base);
    assert_non_null(lt_receive(&test, r));
}

static int set_up(void **state)
{
    (void)state;
    begin(&world);
    apply(&world, (struct lock_command){.op = LOCK_OP_LEVEL, .level = LOCK_LEVEL_IDENTITY});
    struct lock_command write = command(world.session_web1, LOCK_OP_WRITE, "d/f", NULL);
    write.flags = LOCK_F_MAKE | LOCK_F_PARENTS;
    assert_int_equal(apply(&world, write).code, LOCK_OK);
    lt_begin_with(&test, (struct listener_config){.state = state_of});
    test.level = LOCK_LEVEL_IDENTITY;
    is_ready = true;
    return 0;
}

static int tear_down(void **state)
{
    (void)state;
    raw_close(&caller);
    raw_close(&other);
    lt_end(&test);
    end(&world);
    return 0;
}

static void send_rename(const char *from, uint64_t parent_id, uint64_t seq)
{
    Hf__ClientFrame frame = HF__CLIENT_FRAME__INIT;
    Hf__Command c = HF__COMMAND__INIT;
    ProtobufCBinaryData paths[] = {pack_binary(bytes_str(from)), pack_binary(bytes_str("new"))};
    struct buf packed = BUF_INIT;
    c.op = LOCK_OP_RENAME;
    c.flags = LOCK_F_FILE;
    c.session_id = world.session_web1;
    c.seq = seq;
    c.paths = paths;
    c.n_paths = 2;
    c.parent_id = parent_id;
    c.parent2_id = parent_id != 0 ? ROOT_ID : 0;
    pack_add(&packed, &c.base);
    frame.id = 7;
    frame.body_case = HF__CLIENT_FRAME__BODY_COMMAND;
    frame.command = pack_binary(buf_bytes(&packed));
    raw_send_message(&caller, &frame.base);
    buf_deinit(&packed);
}

/* The response to a ping shows that the listener has handled the earlier frames. */
static void expect_submitted(unsigned n)
{
    lt_send_ping(&caller, 99);
    const Hf__NodeFrame *f = lt_receive(&test, &caller);
    assert_non_null(f);
    assert_int_equal(f->body_case, HF__NODE_FRAME__BODY_PONG);
    assert_int_equal(test.n_submitted, n);
}

TEST(test_old_mount_blocks_only_new_directory_renames, set_up, tear_down)
{
    greet(&caller, NEW_MOUNT, 4);
    greet(&other, OLD_MOUNT, 3);
    send_rename("stale/d", ROOT_ID, UNUSED_SEQ);
    lt_expect_failure(&test, &caller, 7, HF__FAILURE__CODE__VERSION);
    expect_submitted(0);
    send_rename("d/f", 0, UNUSED_SEQ);
    expect_submitted(1);
    send_rename("d", ROOT_ID, world.seq); /* The table has kept a result under this number. */
    expect_submitted(2);
    is_ready = false;
    send_rename("d", ROOT_ID, UNUSED_SEQ);
    lt_expect_failure(&test, &caller, 7, HF__FAILURE__CODE__BUSY);
    test.level = 3;
    send_rename("d", 0, UNUSED_SEQ);
    expect_submitted(3);
}

TEST(test_caller_and_new_mounts_do_not_block, set_up, tear_down)
{
    greet(&caller, OLD_MOUNT, 3);
    greet(&other, NEW_MOUNT, 4);
    send_rename("d", 0, UNUSED_SEQ);
    expect_submitted(1);
}

TEST(test_other_old_programs_do_not_block, set_up, tear_down)
{
    greet(&caller, NEW_MOUNT, 4);
    greet(&other, "holdfast-gateway/0.2.0", 3);
    send_rename("d", ROOT_ID, UNUSED_SEQ);
    expect_submitted(1);
}

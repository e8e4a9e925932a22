#include "fs/report/cache/last_lookup.h"

#include "fs/report/attr/attr.h"
#include "fs/report/cache/state.h"
#include "fs/state/fuse/fuse_request.h"
#include "raftstore/base/protocol.h"
#include "raftstore/wire/pack.h"

#include <assert.h>
#include <stdlib.h>

#define SLOTS     61u /* A collision only costs a read.  A prime spreads the tokens of leases. */
#define HOLDS_MAX 16u /* Bounds the memory of a slot, and the cost of copying a response. */

struct last_lookup {
    uint64_t number; /* FUSE node number; 0 if the slot is empty. */
    pid_t thread;
    uint64_t index; /* The log index of the response. */
    uint64_t until_mono_ns;
    bool lacks_text; /* The name has contents, which a lookup does not fetch. */
    struct buf packed;
};

struct last_lookups {
    struct last_lookup slots[SLOTS];
};

struct last_lookups *last_lookups_new(void)
{
    return xcalloc(1, sizeof(struct last_lookups));
}

void last_lookups_free(struct last_lookups *lookups)
{
    for (unsigned i = 0; i < SLOTS; i++)
        buf_deinit(&lookups->slots[i].packed);
    free(lookups);
}

static struct last_lookup *slot_of(const struct fs *fs, uint64_t number)
{
    return &fs->cache->last_lookups->slots[number % SLOTS];
}

void last_lookup_forget(struct fs *fs, uint64_t number)
{
    struct last_lookup *slot = slot_of(fs, number);
    if (slot->number == number)
        slot->number = 0;
}

static bool is_worth_keeping(const Hf__Node *node)
{
    /* The handlers query a file by its ID, which can find another of its names. */
    bool has_one_name = node->file == nullptr || node->file->n_links <= 1;
    return node->type != LOCK_NODE_DIRECTORY && has_one_name && node->n_holds <= HOLDS_MAX &&
           node->n_waiters == 0;
}

void last_lookup_keep(const struct fuse_request *r, uint64_t number, const Hf__QueryReply *reply)
{
    const Hf__Node *node = reply->nodes[0];
    struct last_lookup *slot = slot_of(r->fs, number);
    /* All threads outside the daemon's PID namespace have the ID 0. */
    if (r->caller.pid == 0 || !is_worth_keeping(node)) {
        last_lookup_forget(r->fs, number);
        return;
    }
    slot->number = number;
    slot->thread = r->caller.pid;
    slot->index = reply->index;
    slot->until_mono_ns =
        clock_mono_ns(clock_system()) + (uint64_t)(ATTR_LOCK_TIMEOUT_S * NS_PER_S);
    slot->lacks_text = node->file != nullptr && node->file->size > 0;
    slot->packed.size = 0;
    pack_add(&slot->packed, &reply->base);
}

static bool is_current(const struct last_lookup *slot, const struct fuse_request *r)
{
    return slot->thread == r->caller.pid && r->walk == WALK_CURRENT && !r->fs->failed &&
           slot->index >= client_seen_index(r->fs->client) &&
           clock_mono_ns(clock_system()) < slot->until_mono_ns;
}

bool last_lookup_show(struct fuse_request *r,
                      uint64_t number,
                      enum show_detail detail,
                      client_reply_cb cb)
{
    const struct last_lookup *slot = slot_of(r->fs, number);
    bool has_detail = detail == SHOW_BRIEF || (detail == SHOW_TEXT && !slot->lacks_text);
    if (slot->number != number || !has_detail || !is_current(slot, r))
        return false;
    Hf__QueryReply *reply = hf__query_reply__unpack(nullptr, slot->packed.size, slot->packed.data);
    assert(reply != nullptr); /* This module packed it. */
    cb(r, &(struct client_reply){.query = reply, .text = ""});
    hf__query_reply__free_unpacked(reply, nullptr);
    return true;
}

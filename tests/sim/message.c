/* Encodes the calls of simulated processes as FUSE messages, and dispatches those to the mount's
 * operations. */
#include "tests/sim/kernel.h"

#include "fs/state/fuse/reply.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

/* ---- From the process ---- */

static struct message *begin(struct kernel_call *c, uint32_t opcode, fuse_ino_t ino)
{
    struct message *m = &c->message;
    m->head.opcode = opcode;
    m->head.nodeid = ino;
    return m;
}

static void set_name(struct message *m, unsigned i, const char *name)
{
    assert(strlen(name) < CALL_NAME_BYTES);
    memcpy(m->names[i], name, strlen(name) + 1);
}

static void by_name(struct kernel_call *c, uint32_t opcode, fuse_ino_t parent, const char *name)
{
    set_name(begin(c, opcode, parent), 0, name);
    if (opcode != FUSE_LOOKUP)
        c->locked[0] = parent;
    kernel_send(c);
}

static struct message *
by_file(struct kernel_call *c, uint32_t opcode, fuse_ino_t ino, const struct fuse_file_info *fi)
{
    struct message *m = begin(c, opcode, ino);
    m->has_fi = fi != NULL;
    if (fi != NULL)
        m->fi = *fi;
    return m;
}

void call_init(struct kernel_call *c)
{
    (void)begin(c, FUSE_INIT, 0);
    kernel_send(c);
}

void call_lookup(struct kernel_call *c, fuse_ino_t parent, const char *name)
{
    by_name(c, FUSE_LOOKUP, parent, name);
}

void call_forget(struct kernel_call *c, fuse_ino_t ino)
{
    begin(c, FUSE_FORGET, ino)->number = 1;
    kernel_send(c);
}

void call_create(struct kernel_call *c,
                 fuse_ino_t parent,
                 const char *name,
                 mode_t mode,
                 const struct fuse_file_info *fi)
{
    struct message *m = by_file(c, FUSE_CREATE, parent, fi);
    set_name(m, 0, name);
    m->number = (int)mode;
    c->locked[0] = parent;
    kernel_send(c);
}

void call_open(struct kernel_call *c, fuse_ino_t ino, const struct fuse_file_info *fi)
{
    (void)by_file(c, FUSE_OPEN, ino, fi);
    kernel_send(c);
}

void call_flush(struct kernel_call *c, fuse_ino_t ino, const struct fuse_file_info *fi)
{
    (void)by_file(c, FUSE_FLUSH, ino, fi);
    kernel_send(c);
}

void call_release(struct kernel_call *c, fuse_ino_t ino, const struct fuse_file_info *fi)
{
    (void)by_file(c, FUSE_RELEASE, ino, fi);
    kernel_send(c);
}

void call_fsync(struct kernel_call *c, fuse_ino_t ino, const struct fuse_file_info *fi)
{
    (void)by_file(c, FUSE_FSYNC, ino, fi);
    kernel_send(c);
}

void call_read(
    struct kernel_call *c, fuse_ino_t ino, size_t size, off_t off, const struct fuse_file_info *fi)
{
    struct message *m = by_file(c, FUSE_READ, ino, fi);
    m->size = size;
    m->off = off;
    kernel_send(c);
}

void call_write(struct kernel_call *c,
                fuse_ino_t ino,
                const char *text,
                off_t off,
                const struct fuse_file_info *fi)
{
    struct message *m = by_file(c, FUSE_WRITE, ino, fi);
    m->size = strlen(text);
    m->off = off;
    assert(m->size < CALL_TEXT_BYTES);
    memcpy(m->text, text, m->size);
    kernel_send(c);
}

void call_write_long(struct kernel_call *c,
                     fuse_ino_t ino,
                     const char *text,
                     off_t off,
                     const struct fuse_file_info *fi)
{
    struct message *m = by_file(c, FUSE_WRITE, ino, fi);
    m->size = LONG_TEXT_BYTES;
    m->off = off;
    assert(strlen(text) < CALL_TEXT_BYTES);
    memcpy(m->text, text, strlen(text));
    kernel_send(c);
}

void call_symlink(struct kernel_call *c, fuse_ino_t parent, const char *name, const char *target)
{
    set_name(&c->message, 1, target);
    by_name(c, FUSE_SYMLINK, parent, name);
}

void call_unlink(struct kernel_call *c, fuse_ino_t parent, const char *name)
{
    by_name(c, FUSE_UNLINK, parent, name);
}

void call_rmdir(struct kernel_call *c, fuse_ino_t parent, const char *name)
{
    by_name(c, FUSE_RMDIR, parent, name);
}

void call_mkdir(struct kernel_call *c, fuse_ino_t parent, const char *name, mode_t mode)
{
    c->message.number = (int)mode;
    by_name(c, FUSE_MKDIR, parent, name);
}

void call_link(struct kernel_call *c, fuse_ino_t ino, fuse_ino_t parent, const char *name)
{
    c->message.other = ino;
    by_name(c, FUSE_LINK, parent, name);
}

void call_rename(struct kernel_call *c,
                 fuse_ino_t parent,
                 const char *name,
                 fuse_ino_t new_parent,
                 const char *to)
{
    c->message.other = c->locked[1] = new_parent;
    set_name(&c->message, 1, to);
    by_name(c, FUSE_RENAME2, parent, name);
}

void call_setattr(struct kernel_call *c,
                  fuse_ino_t ino,
                  const struct stat *attr,
                  int to_set,
                  const struct fuse_file_info *fi)
{
    struct message *m = by_file(c, FUSE_SETATTR, ino, fi);
    m->attr = *attr;
    m->number = to_set;
    kernel_send(c);
}

/* flock(2) comes as SETLK, too; libfuse tells them apart. */
void call_flock(struct kernel_call *c, fuse_ino_t ino, const struct fuse_file_info *fi, int op)
{
    by_file(c, FUSE_SETLK, ino, fi)->number = op;
    kernel_send(c);
}

void call_setlk(struct kernel_call *c,
                fuse_ino_t ino,
                const struct fuse_file_info *fi,
                const struct flock *lock,
                bool sleep)
{
    by_file(c, sleep ? FUSE_SETLKW : FUSE_SETLK, ino, fi)->lock = *lock;
    kernel_send(c);
}

void call_getlk(struct kernel_call *c,
                fuse_ino_t ino,
                const struct fuse_file_info *fi,
                const struct flock *lock)
{
    by_file(c, FUSE_GETLK, ino, fi)->lock = *lock;
    kernel_send(c);
}

/* ---- To the mount ---- */

/* A message holds only the start of a long text, so that all messages stay small. */
void message_copy_text(const struct message *m, char *out)
{
    size_t n = strlen(m->text);
    memset(out, LONG_TEXT_PADDING, m->size);
    memcpy(out, m->text, n);
    if (m->size > n)
        out[m->size - 1] = '\n';
}

static void process_by_name(const struct fuse_lowlevel_ops *ops, fuse_req_t r, struct message *m)
{
    const char *name = m->names[0];
    uint64_t parent = m->head.nodeid;
    switch (m->head.opcode) {
    case FUSE_LOOKUP:
        ops->lookup(r, parent, name);
        break;
    case FUSE_UNLINK:
        ops->unlink(r, parent, name);
        break;
    case FUSE_RMDIR:
        ops->rmdir(r, parent, name);
        break;
    case FUSE_MKDIR:
        ops->mkdir(r, parent, name, (mode_t)m->number);
        break;
    case FUSE_SYMLINK:
        ops->symlink(r, m->names[1], parent, name);
        break;
    case FUSE_LINK:
        ops->link(r, m->other, parent, name);
        break;
    case FUSE_RENAME2:
        ops->rename(r, parent, name, m->other, m->names[1], 0);
        break;
    case FUSE_CREATE:
        ops->create(r, parent, name, (mode_t)m->number, &m->fi);
        break;
    default:
        abort();
    }
}

void message_process(const struct fuse_lowlevel_ops *ops, fuse_req_t r, struct message *m)
{
    struct fuse_file_info *fi = m->has_fi ? &m->fi : NULL;
    uint64_t ino = m->head.nodeid;
    char text[LONG_TEXT_BYTES];
    switch (m->head.opcode) {
    case FUSE_INIT:
        (void)fs_reply_err(r, 0);
        break;
    case FUSE_FORGET:
        ops->forget(r, ino, (uint64_t)m->number);
        break;
    case FUSE_OPEN:
        ops->open(r, ino, fi);
        break;
    case FUSE_FLUSH:
        ops->flush(r, ino, fi);
        break;
    case FUSE_RELEASE:
        ops->release(r, ino, fi);
        break;
    case FUSE_FSYNC:
        ops->fsync(r, ino, 0, fi);
        break;
    case FUSE_READ:
        ops->read(r, ino, m->size, m->off, fi);
        break;
    case FUSE_WRITE:
        message_copy_text(m, text);
        ops->write(r, ino, text, m->size, m->off, fi);
        break;
    case FUSE_SETATTR:
        ops->setattr(r, ino, &m->attr, m->number, fi);
        break;
    case FUSE_GETLK:
        ops->getlk(r, ino, fi, &m->lock);
        break;
    case FUSE_SETLK:
    case FUSE_SETLKW:
        if (m->number != 0)
            ops->flock(r, ino, fi, m->number);
        else
            ops->setlk(r, ino, fi, &m->lock, m->head.opcode == FUSE_SETLKW);
        break;
    default:
        process_by_name(ops, r, m);
    }
}

#include "fs/state/fuse/fuse_encode.h"

static struct fuse_attr attr_of(const struct stat *st)
{
    return (struct fuse_attr){
        .ino = st->st_ino,
        .size = (uint64_t)st->st_size,
        .blocks = (uint64_t)st->st_blocks,
        .atime = (uint64_t)st->st_atim.tv_sec,
        .mtime = (uint64_t)st->st_mtim.tv_sec,
        .ctime = (uint64_t)st->st_ctim.tv_sec,
        .atimensec = (uint32_t)st->st_atim.tv_nsec,
        .mtimensec = (uint32_t)st->st_mtim.tv_nsec,
        .ctimensec = (uint32_t)st->st_ctim.tv_nsec,
        .mode = st->st_mode,
        .nlink = (uint32_t)st->st_nlink,
        .uid = st->st_uid,
        .gid = st->st_gid,
        .blksize = (uint32_t)st->st_blksize,
    };
}

static uint32_t fraction_ns(double seconds)
{
    return (uint32_t)((uint64_t)(seconds * NS_PER_S) % NS_PER_S);
}

struct fuse_attr_out fuse_encode_attr(const struct stat *attr, double timeout_s)
{
    return (struct fuse_attr_out){.attr_valid = (uint64_t)timeout_s,
                                  .attr_valid_nsec = fraction_ns(timeout_s),
                                  .attr = attr_of(attr)};
}

struct fuse_entry_out fuse_encode_entry(const struct fuse_entry_param *entry)
{
    return (struct fuse_entry_out){.nodeid = entry->ino,
                                   .generation = entry->generation,
                                   .entry_valid = (uint64_t)entry->entry_timeout,
                                   .attr_valid = (uint64_t)entry->attr_timeout,
                                   .entry_valid_nsec = fraction_ns(entry->entry_timeout),
                                   .attr_valid_nsec = fraction_ns(entry->attr_timeout),
                                   .attr = attr_of(&entry->attr)};
}

struct fuse_open_out fuse_encode_open(const struct fuse_file_info *fi)
{
    return (struct fuse_open_out){.fh = fi->fh,
                                  .open_flags = (fi->direct_io ? FOPEN_DIRECT_IO : 0u) |
                                                (fi->keep_cache ? FOPEN_KEEP_CACHE : 0u)};
}

struct fuse_statfs_out fuse_encode_statfs(const struct statvfs *stats)
{
    return (struct fuse_statfs_out){.st = {.blocks = stats->f_blocks,
                                           .bfree = stats->f_bfree,
                                           .bavail = stats->f_bavail,
                                           .files = stats->f_files,
                                           .ffree = stats->f_ffree,
                                           .bsize = (uint32_t)stats->f_bsize,
                                           .namelen = (uint32_t)stats->f_namemax,
                                           .frsize = (uint32_t)stats->f_frsize}};
}

struct fuse_lk_out fuse_encode_lock(const struct flock *lock)
{
    struct fuse_file_lock out = {.type = (uint32_t)lock->l_type, .pid = (uint32_t)lock->l_pid};
    if (lock->l_type != F_UNLCK) {
        out.start = (uint64_t)lock->l_start;
        out.end = lock->l_len == 0 ? INT64_MAX : out.start + (uint64_t)lock->l_len - 1;
    }
    return (struct fuse_lk_out){.lk = out};
}

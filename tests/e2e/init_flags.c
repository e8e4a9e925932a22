/* An LD_PRELOAD library that imitates a kernel with fewer FUSE capabilities.  It clears the bits of
 * $INIT_FLAGS_CLEAR in the FUSE_INIT request. */
#undef _FORTIFY_SOURCE
#include <linux/fuse.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

[[gnu::visibility("default")]] ssize_t read(int fd, void *buf, size_t nbytes)
{
    struct fuse_in_header head;
    uint32_t flags;
    const size_t offset = sizeof head + offsetof(struct fuse_init_in, flags);
    const char *clear = getenv("INIT_FLAGS_CLEAR");
    ssize_t n = syscall(SYS_read, fd, buf, nbytes);
    if (clear == NULL || n < (ssize_t)(offset + sizeof flags))
        return n;
    memcpy(&head, buf, sizeof head);
    if (head.opcode != FUSE_INIT || head.len != (size_t)n)
        return n;
    memcpy(&flags, (char *)buf + offset, sizeof flags);
    flags &= ~(uint32_t)strtoul(clear, NULL, 10);
    memcpy((char *)buf + offset, &flags, sizeof flags);
    return n;
}

#include "raftstore/base/lock_name.h"

static enum lock_name_fault check_component(struct bytes name)
{
    if (name.size == 0)
        return LOCK_NAME_COMPONENT_EMPTY;
    if (name.size > LOCK_COMPONENT_BYTES_MAX)
        return LOCK_NAME_COMPONENT_TOO_LONG;
    if (*(const char *)name.data != '.')
        return LOCK_NAME_FINE;
    if (bytes_equal(name, bytes_str(".")) || bytes_equal(name, bytes_str("..")))
        return LOCK_NAME_COMPONENT_DOTS;
    if (bytes_equal(name, bytes_str(LOCK_COMPONENT_RESERVED)))
        return LOCK_NAME_COMPONENT_RESERVED;
    return LOCK_NAME_FINE;
}

enum lock_name_fault lock_name_check(struct bytes name)
{
    if (name.size == 0)
        return LOCK_NAME_EMPTY;
    if (name.size > LOCK_PATH_BYTES_MAX)
        return LOCK_NAME_TOO_LONG;
    if (memchr(name.data, '\0', name.size) != NULL)
        return LOCK_NAME_HAS_NUL;
    const char *p = name.data, *end = p + name.size;
    for (unsigned n = 1;; n++) {
        const char *slash = memchr(p, '/', (size_t)(end - p));
        size_t size = (size_t)((slash != NULL ? slash : end) - p);
        enum lock_name_fault fault = check_component(bytes_of(p, size));
        if (fault != LOCK_NAME_FINE)
            return fault;
        if (n > LOCK_COMPONENTS_MAX)
            return LOCK_NAME_TOO_DEEP;
        if (slash == NULL)
            return LOCK_NAME_FINE;
        p = slash + 1;
    }
}

bool lock_name_is_tree(struct bytes name)
{
    const size_t last = sizeof LOCK_COMPONENT_RESERVED - 1;
    const char *p = name.data;
    if (name.size < last || name.size > LOCK_PATH_BYTES_MAX || p[name.size - last] != '.' ||
        memcmp(p + name.size - last, LOCK_COMPONENT_RESERVED, last) != 0)
        return false;
    struct bytes directory = bytes_of(p, name.size - last);
    if (directory.size == 0)
        return true;
    unsigned n = 0; /* Components of the directory. */
    for (size_t i = 0; i < directory.size; i++)
        n += p[i] == '/';
    directory.size--;
    return p[directory.size] == '/' && n < LOCK_COMPONENTS_MAX &&
           lock_name_check(directory) == LOCK_NAME_FINE;
}

struct bytes lock_name_tree(struct bytes name)
{
    size_t size = name.size - (sizeof LOCK_COMPONENT_RESERVED - 1);
    return bytes_of(name.data, size > 0 ? size - 1 : 0);
}

size_t lock_name_common(struct bytes a, struct bytes b)
{
    const char *p = a.data, *q = b.data;
    size_t size = 0;
    for (size_t i = 0; i < a.size && i < b.size && p[i] == q[i]; i++)
        size = p[i] == '/' ? i : size;
    return size;
}

bool lock_name_has_wait(const char *path)
{
    return strncmp(path, LOCK_WAIT_PREFIX, sizeof LOCK_WAIT_PREFIX - 1) == 0 ||
           strstr(path, "/" LOCK_WAIT_PREFIX) != NULL;
}

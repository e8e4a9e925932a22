/* Tells whether a setup command has changed anything, by comparing the host's state. */
#include "raftstore/base/json_set.h"
#include "tools/cli/setup/cert/cert.h"
#include "tools/cli/setup/host/advice.h"
#include "tools/cli/setup/host/gateway.h"

#include <glob.h>
#include <sys/stat.h>

#define TLS_FILES(dir) dir "/tls.key", dir "/tls.crt", dir "/ca.crt"

static struct buf state_before;
static bool has_other_change;
static json_t *kept_result;

static void describe_host(struct buf *out)
{
    static const char *const files[] = {
        TLS_FILES(HOST_NODE_TLS), TLS_FILES(HOST_MOUNT_TLS), TLS_FILES(HOST_GATEWAY_TLS),
        HOST_NODE_CONF,           HOST_MOUNT_CONF,           HOST_GATEWAY_CONF,
        HOST_GATEWAY_PASSWORDS,   HOST_GATEWAY_POLICY,       "/etc/fstab"};
    for (unsigned i = 0; i < sizeof files / sizeof files[0]; i++) {
        struct stat st = {0};
        (void)stat(files[i], &st); /* A missing file has zeros. */
        buf_add(out, &st.st_ino, sizeof st.st_ino);
        buf_add(out, &st.st_mtim, sizeof st.st_mtim);
    }
    glob_t enabled = {0};
    (void)glob("/etc/systemd/system/*.wants/holdfast*", 0, NULL, &enabled);
    buf_printf(out, "%zu %d %d %d %d", enabled.gl_pathc, host_is_mounted(),
               (int)service_pid(SERVICE_NODE), (int)service_pid(SERVICE_GATEWAY),
               (int)service_pid(SERVICE_RENEWAL));
    globfree(&enabled);
}

void host_watch_changes(void)
{
    describe_host(&state_before);
}

void host_note_change(void)
{
    has_other_change = true;
}

void host_set_result(json_t *result)
{
    kept_result = result;
}

int host_print_result(void)
{
    struct buf now = BUF_INIT;
    if (kept_result == NULL)
        return EXIT_DONE;
    describe_host(&now);
    bool is_same = bytes_equal(buf_bytes(&now), buf_bytes(&state_before));
    buf_deinit(&now);
    json_set_bool(kept_result, "changed", has_other_change || !is_same);
    return print_json(kept_result);
}

/* Finds the known faults of other software on a host with a mount. */
#include "tools/cli/doctor/doctor.h"

#include "raftstore/base/text_file.h"
#include "tools/cli/setup/host/host.h"

#include <glob.h>
#include <stdio.h>
#include <unistd.h>

#define POLICY_MODULE      "/share/selinux/packages/holdfast.cil"
#define UUTILS_FIXED_MINOR 12u

static void check_selinux(struct doctor *d)
{
    struct buf mode = BUF_INIT;
    glob_t modules = {0};
    bool enforces = text_file_read("/sys/fs/selinux/enforce", 16, &mode) == 0 && mode.size > 0 &&
                    mode.data[0] == '1';
    buf_deinit(&mode);
    if (!enforces || !host_has_systemd())
        return;
    if (geteuid() != 0)
        doctor_skipped(d, xstrdup("The SELinux policy was not checked: only root can read it"));
    else if (glob("{/var/lib,/etc}/selinux/*/active/modules/[0-9]*/holdfast", GLOB_BRACE, NULL,
                  &modules) != 0)
        doctor_report(
            d, "selinux",
            xstrdup("The SELinux policy lacks the module holdfast, so restarting a mount's service "
                    "stops the jobs that hold locks"),
            doctor_remedy("install the module",
                          xasprintf("semodule -i /usr%s" POLICY_MODULE,
                                    access("/usr" POLICY_MODULE, F_OK) == 0 ? "" : "/local")));
    globfree(&modules);
}

/* uutils prints "mkdir (uutils coreutils) 0.8.0", and its early versions "mkdir 0.0.17". */
static void check_mkdir(struct doctor *d)
{
    char program[] = "mkdir", option[] = "--version", text[256];
    unsigned minor;
    doctor_run((char *[]){program, option, NULL}, false, text, sizeof text);
    if ((sscanf(text, "mkdir (uutils coreutils) 0.%u", &minor) == 1 ||
         sscanf(text, "mkdir 0.%u", &minor) == 1) &&
        minor < UUTILS_FIXED_MINOR)
        doctor_report(d, "uutils-mkdir",
                      xasprintf("The mkdir of uutils 0.%u can report success for a directory that "
                                "another host has just created, so both take the lock NAME.lock",
                                minor),
                      xstrdup("install GNU coreutils, or uutils 0.12 or later; until then, lock "
                              "with 'set -C' or flock"));
}

void doctor_platform(struct doctor *d)
{
    check_selinux(d);
    check_mkdir(d);
}

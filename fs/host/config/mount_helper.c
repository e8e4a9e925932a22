#include "fs/host/config/mount_helper.h"

#include "raftstore/base/proc.h"

#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

static bool is_letter(const char *word, char letter)
{
    return word != NULL && word[0] == '-' && word[1] == letter && word[2] == '\0';
}

bool mount_helper_args_match(int argc, char *const *argv, bool strict)
{
    int i = 3;
    bool is_writable_said = false;
    if (argc < 3 || argv[1][0] == '-' || argv[2][0] != '/')
        return false;
    for (const char *letter = "sfnv"; *letter != '\0'; letter++)
        i += i < argc && is_letter(argv[i], *letter);
    if (i + 1 < argc && is_letter(argv[i], 'o')) {
        const char *list = argv[i + 1];
        is_writable_said = (strncmp(list, "rw", 2) == 0 || strncmp(list, "ro", 2) == 0) &&
                           (list[2] == ',' || list[2] == '\0');
        i += 2;
    }
    for (const char *letter = "tN"; *letter != '\0'; letter++)
        i += i + 1 < argc && is_letter(argv[i], *letter) ? 2 : 0;
    return i == argc && (is_writable_said || !strict);
}

/* Read the file or symlink /proc/PPID/`what` as a string.  Return: its length; 0 on failure. */
static size_t read_parent(const char *what, bool is_link, char *ret, size_t size)
{
    uint32_t parent = (uint32_t)getppid();
    ret[0] = '\0';
    ssize_t n = parent == 0 ? 0 : (is_link ? proc_read_link : proc_read)(parent, what, ret, size);
    return n > 0 ? (size_t)n : 0;
}

bool mount_helper_detect(int argc, char *const *argv)
{
    char text[4096];
    if (!mount_helper_args_match(argc, argv, false) || getppid() == 0)
        return false;
    /* Prefer the executable's name, because a script can also be called "mount". */
    if (read_parent("exe", true, text, sizeof text) > 0) {
        const char *slash = strrchr(text, '/');
        const char *name = slash != NULL ? slash + 1 : text;
        return strcmp(name, "mount") == 0 || strcmp(name, "busybox") == 0;
    }
    /* /proc hides the executable of a setuid program from the user who started it. */
    if (read_parent("comm", false, text, sizeof text) > 0)
        return strcmp(text, "mount\n") == 0;
    return mount_helper_args_match(argc, argv, true);
}

char *mount_helper_source(char *source)
{
    static char local[] = "local";
    char *path = source[0] == '/' ? realpath(local, NULL) : NULL;
    bool same = path != NULL && strcmp(path, source) == 0;
    free(path);
    return same ? local : source;
}

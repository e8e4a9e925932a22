/* Applies the lines of a mount's configuration file to its options. */
#include "fs/host/config/options_internal.h"

#include "raftstore/options/config_file.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

static const char *comma_advice(const struct config_line *line)
{
    return line->follows_value ? "; if the preceding comma is part of a value, quote that value"
                               : "";
}

/* Return the error message (malloc()ed) for a line that options_set() does not recognize. */
static char *explain_name(const struct config_line *line)
{
    int wants_value = options_wants_value(line->name);
    if (wants_value >= 0)
        return xasprintf("'%s' %s", line->name,
                         wants_value ? "needs a value"
                                     : "takes no value: the name alone enables it");
    return config_unknown_name(line->name, "mount.holdfast");
}

/* Apply line `index` of the file.  Return: NULL, or an error message that the caller frees. */
static char *apply_line(struct options *o, const struct config_file *file, unsigned index)
{
    const struct config_line *line = &file->lines[index];
    unsigned before = config_file_repeats(file, index);
    char *message = NULL;
    if (line->wrong != NULL)
        return xasprintf("%s%s", line->wrong, comma_advice(line));
    if (options_has_name("config, remount", line->name))
        return xasprintf("'%s' is for the command line only", line->name);
    if (before != 0)
        return xasprintf("'%s' is on line %u already", line->name, before);
    if (strcmp(line->name, "source") == 0) {
        (void)options_set_text("source", line->value != NULL ? line->value : "", &o->source,
                               &message);
    } else if (options_set(o, line->name, line->value, &message) == -ENOENT) {
        char *why = explain_name(line);
        message = xasprintf("%s%s", why, comma_advice(line));
        free(why);
    }
    return message;
}

int options_take_file(struct options *o, const struct config_file *file, char **ret_message)
{
    int r = 0;
    for (unsigned i = 0; i < file->n_lines; i++) {
        char *message = apply_line(o, file, i);
        if (message != NULL)
            r = options_refuse(ret_message, "%s:%u: %s", file->path, file->lines[i].number,
                               message);
        free(message);
    }
    return r;
}

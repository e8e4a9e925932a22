#include "raftstore/options/mount_commas.h"

#include "raftstore/options/suggest.h"

#include <stdlib.h>
#include <string.h>

/* The names in fs/config/option_table.c, which the CLI cannot link. test_fs_options.c checks that
 * none is missing. */
#define TEXT_OPTIONS                                                                               \
    "source cluster data tls host otlp otlp_headers log helper uhelper user comment"
#define VALUE_OPTIONS                                                                              \
    TEXT_OPTIONS                                                                                   \
    " ttl session_ttl timeout unseen rate release lost lost_scope grace dircache http "            \
    "trace_ratio log_level config history_age history_mib"
#define FLAGS                                                                                      \
    "files persist autorenew keep allow_other noallow_other dirwatch http_insecure bg fg guard "   \
    "noguard guard_required take_over remount ro noexec noatime sync dirsync rw exec atime "       \
    "relatime async suid nosuid dev nodev auto noauto user nouser users owner group _netdev "      \
    "nofail diratime nodiratime strictatime norelatime lazytime nolazytime iversion noiversion "   \
    "nowaitdirs protect noprotect mand nomand silent loud nosymfollow defaults "                   \
    "default_permissions"

/* Return whether `word` is in the space-separated `names` or is an x- option. A hyphen matches an
 * underscore. */
static bool is_one_of(struct bytes word, const char *names)
{
    const char *text = word.data;
    for (size_t n; *names != '\0'; names += n + (names[n] == ' ')) {
        size_t i = 0;
        n = strcspn(names, " ");
        while (n == word.size && i < n && names[i] == (text[i] == '-' ? '_' : text[i]))
            i++;
        if (i == n)
            return true;
    }
    return word.size >= 2 && memcmp(text, "x-", 2) == 0 && memchr(text, ':', word.size) == NULL &&
           memchr(text, '/', word.size) == NULL;
}

static bool resembles_option(struct bytes word)
{
    if (word.size < 3) /* Almost any shorter word is one edit away from an option. */
        return false;
    char *text = xasprintf("%.*s", (int)word.size, (const char *)word.data);
    char *meant = suggest_closest(text, VALUE_OPTIONS " " FLAGS);
    unsigned n_edits;
    bool found = meant != NULL && suggest_is_close(text, meant, &n_edits) && n_edits <= 1;
    free(meant);
    free(text);
    return found;
}

bool mount_comma_ends_value(struct bytes name, const char *rest)
{
    struct bytes word = bytes_of(rest, strcspn(rest, ",=# \t"));
    char after = rest[word.size + strspn(rest + word.size, " \t")];
    bool has_value = after != '\0' && after != ',' && after != '#';
    if (!is_one_of(name, TEXT_OPTIONS) || is_one_of(word, has_value ? VALUE_OPTIONS : FLAGS))
        return true;
    /* Any text is a valid host name, so a mistyped option after it would go unnoticed. */
    return bytes_equal(name, bytes_str("host")) &&
           (word.size == 0 || after == '=' || resembles_option(word));
}

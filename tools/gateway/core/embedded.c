/* ccache 4.7 does not know #embed, and its direct mode would reuse the object after an embedded
 * file has changed.  The word __TIME__, even in a comment, turns that mode off for this file. */
#include "tools/gateway/core/embedded.h"

/* All files are text, so a NUL marks the end of each. */
/* clang-format off */
static const struct {
    const char *name;
    const unsigned char *text;
} files[] = {
    {"openapi.json", (const unsigned char[]){
#embed "../../../packaging/openapi.json" suffix(, 0)
    }}, {"address.js", (const unsigned char[]){
#embed "../ui/address.js" suffix(, 0)
    }}, {"api.js", (const unsigned char[]){
#embed "../ui/api.js" suffix(, 0)
    }}, {"base.css", (const unsigned char[]){
#embed "../ui/base.css" suffix(, 0)
    }}, {"break-dialog.js", (const unsigned char[]){
#embed "../ui/break-dialog.js" suffix(, 0)
    }}, {"caller.js", (const unsigned char[]){
#embed "../ui/caller.js" suffix(, 0)
    }}, {"changes.js", (const unsigned char[]){
#embed "../ui/changes.js" suffix(, 0)
    }}, {"dom.js", (const unsigned char[]){
#embed "../ui/dom.js" suffix(, 0)
    }}, {"feed.js", (const unsigned char[]){
#embed "../ui/feed.js" suffix(, 0)
    }}, {"health.js", (const unsigned char[]){
#embed "../ui/health.js" suffix(, 0)
    }}, {"icon.svg", (const unsigned char[]){
#embed "../ui/icon.svg" suffix(, 0)
    }}, {"index.html", (const unsigned char[]){
#embed "../ui/index.html" suffix(, 0)
    }}, {"list-summary.js", (const unsigned char[]){
#embed "../ui/list-summary.js" suffix(, 0)
    }}, {"list.js", (const unsigned char[]){
#embed "../ui/list.js" suffix(, 0)
    }}, {"lock-fetcher.js", (const unsigned char[]){
#embed "../ui/lock-fetcher.js" suffix(, 0)
    }}, {"lock.js", (const unsigned char[]){
#embed "../ui/lock.js" suffix(, 0)
    }}, {"locks.js", (const unsigned char[]){
#embed "../ui/locks.js" suffix(, 0)
    }}, {"login.js", (const unsigned char[]){
#embed "../ui/login.js" suffix(, 0)
    }}, {"main.js", (const unsigned char[]){
#embed "../ui/main.js" suffix(, 0)
    }}, {"names.js", (const unsigned char[]){
#embed "../ui/names.js" suffix(, 0)
    }}, {"page.css", (const unsigned char[]){
#embed "../ui/page.css" suffix(, 0)
    }}, {"reload.js", (const unsigned char[]){
#embed "../ui/reload.js" suffix(, 0)
    }}, {"sign-in.js", (const unsigned char[]){
#embed "../ui/sign-in.js" suffix(, 0)
    }}, {"timeline-data.js", (const unsigned char[]){
#embed "../ui/timeline-data.js" suffix(, 0)
    }}, {"timeline-form.js", (const unsigned char[]){
#embed "../ui/timeline-form.js" suffix(, 0)
    }}, {"timeline-period.js", (const unsigned char[]){
#embed "../ui/timeline-period.js" suffix(, 0)
    }}, {"timeline.css", (const unsigned char[]){
#embed "../ui/timeline.css" suffix(, 0)
    }}, {"timeline.js", (const unsigned char[]){
#embed "../ui/timeline.js" suffix(, 0)
    }}, {"times.js", (const unsigned char[]){
#embed "../ui/times.js" suffix(, 0)
    }},
};
/* clang-format on */

struct bytes embedded_file(struct bytes name)
{
    for (size_t i = 0; i < sizeof files / sizeof files[0]; i++)
        if (bytes_equal(name, bytes_str(files[i].name)))
            return bytes_str((const char *)files[i].text);
    return bytes_of(NULL, 0);
}

/* Small helpers for cmocka tests. */
#ifndef HOLDFAST_TESTS_SUPPORT_H
#define HOLDFAST_TESTS_SUPPORT_H

#include <stdio.h>
#include <string.h>

#include "tests/unit/support/test.h"

/* Skip the current test function and print the line that tests/run collects. */
#define SKIP(reason)                                                                               \
    do {                                                                                           \
        (void)printf("skipped %s: %s\n", __func__, reason);                                        \
        (void)fflush(stdout);                                                                      \
        skip();                                                                                    \
    } while (0)

/* Return true if `text` contains each of the `keywords`, which are separated by '|', in that order.
 * Tests use this to check the names and values in a message without depending on its wording. */
static inline bool has_keywords(const char *text, const char *keywords)
{
    while (text != NULL) {
        size_t size = strcspn(keywords, "|");
        text = memmem(text, strlen(text), keywords, size);
        if (text == NULL || keywords[size] == '\0')
            break;
        text += size;
        keywords += size + 1;
    }
    return text != NULL;
}

static inline void assert_keywords(const char *text, const char *keywords)
{
    if (!has_keywords(text, keywords))
        fail_msg("expected \"%s\" in \"%s\"", keywords, text != NULL ? text : "(null)");
}

#endif

#include "raftstore/options/suggest.h"

#include "raftstore/base/buf.h"

#include <ctype.h>
#include <stdlib.h>
#include <string.h>

#define WORD_BYTES_MAX 31u /* Maximum bytes of a word that are compared; no known name is longer. */

static unsigned least(unsigned a, unsigned b)
{
    return a < b ? a : b;
}

static bool differ(char a, char b)
{
    return tolower((unsigned char)a) != tolower((unsigned char)b);
}

static unsigned distance(const char *a, const char *b)
{
    unsigned d[WORD_BYTES_MAX + 2][WORD_BYTES_MAX + 2];
    unsigned n = (unsigned)strnlen(a, WORD_BYTES_MAX), m = (unsigned)strnlen(b, WORD_BYTES_MAX);
    for (unsigned i = 0; i <= n; i++)
        d[i][0] = i;
    for (unsigned k = 0; k <= m; k++)
        d[0][k] = k;
    for (unsigned i = 1; i <= n; i++) {
        for (unsigned k = 1; k <= m; k++) {
            unsigned change = d[i - 1][k - 1] + differ(a[i - 1], b[k - 1]);
            d[i][k] = least(change, least(d[i - 1][k], d[i][k - 1]) + 1);
            if (i > 1 && k > 1 && !differ(a[i - 1], b[k - 2]) && !differ(a[i - 2], b[k - 1]))
                d[i][k] = least(d[i][k], d[i - 2][k - 2] + 1);
        }
    }
    return d[n][m];
}

/* Return the largest edit distance that still counts as a typo. */
static unsigned distance_max(const char *typed)
{
    size_t n = strlen(typed);
    return n < 2 || n > WORD_BYTES_MAX ? 0 : n < 4 ? 1 : n < 8 ? 2 : 3;
}

bool suggest_is_close(const char *typed, const char *known, unsigned *ret_distance)
{
    *ret_distance = distance(typed, known);
    return *ret_distance <= distance_max(typed) && *ret_distance < strlen(known);
}

char *suggest_closest(const char *typed, const char *known_words)
{
    char *words = xstrdup(known_words), *rest = words, *word, *best = NULL;
    unsigned how_far, best_far = 0;
    while ((word = strsep(&rest, " ")) != NULL) {
        if (!suggest_is_close(typed, word, &how_far) || (best != NULL && how_far >= best_far))
            continue;
        best = word;
        best_far = how_far;
    }
    char *found = best != NULL ? xstrdup(best) : NULL;
    free(words);
    return found;
}

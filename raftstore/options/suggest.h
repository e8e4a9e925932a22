/* Finds "did you mean" suggestions for mistyped words. Pure. */
#ifndef HOLDFAST_OPTIONS_SUGGEST_H
#define HOLDFAST_OPTIONS_SUGGEST_H

/* Return true if `typed` is a likely typo of `known`. *ret_distance is the case-insensitive edit
 * distance, counting transpositions. */
bool suggest_is_close(const char *typed, const char *known, unsigned *ret_distance);

/* Return an allocated copy of the closest word in a space-separated list; NULL if none is close. */
char *suggest_closest(const char *typed, const char *known_words);

#endif

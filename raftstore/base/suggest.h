/* "Did you mean": is a word that somebody typed nearly one that is known?  Pure. */
#ifndef HOLDFAST_BASE_SUGGEST_H
#define HOLDFAST_BASE_SUGGEST_H

#include <stdbool.h>

/* Return: false: it is another word; true: *ret_distance letters have to be changed, added, left out or
 * exchanged with their neighbour, whatever the letters' case. */
bool similar_words(const char *typed, const char *known, unsigned *ret_distance);

/* The one most like it in a list of words with one space between them, as text of its own; NULL: none is. */
char *similar_of(const char *typed, const char *known_words);

#endif

/* Key-value lists in the format of OpenTelemetry variables: "key=value,key2=value%20two". This is
 * W3C Baggage without properties, with special bytes percent-encoded. */
#ifndef HOLDFAST_TELEMETRY_PAIRS_H
#define HOLDFAST_TELEMETRY_PAIRS_H

struct text_pair {
    char *key;
    char *value;
};

struct pairs {
    struct text_pair *list; /* Owned; in order of first insertion. */
    unsigned n, n_alloc;
};

/* Add the pairs in `text`, overwriting the values of existing keys.
 *
 * Return: 0, or -EINVAL if `text` is malformed, in which case `p` is unchanged. */
int pairs_parse(struct pairs *p, const char *text);

/* Add or replace a pair. The key and value are copied. */
void pairs_set(struct pairs *p, const char *key, const char *value);

/* Return the value for `key`, or NULL if there is none. */
const char *pairs_find(const struct pairs *p, const char *key);

/* Free all pairs and leave the list empty. Safe on a zeroed list. */
void pairs_deinit(struct pairs *p);

#endif

/* Access to the tokens and keys that make_tokens.py generates for the tests of authentication. */
#ifndef HOLDFAST_TESTS_UNIT_MADE_TOKENS_H
#define HOLDFAST_TESTS_UNIT_MADE_TOKENS_H

#include "raftstore/base/bytes.h"

#include <jansson.h>

#define MADE_NOW_S INT64_C(1800000000) /* The tokens' timestamps are relative to this time. */

/* Setup and teardown for a cmocka group.  The setup runs the script that $MAKE_TOKENS names. */
int made_tokens_load(void **state);
int made_tokens_free(void **state);

struct bytes made_token(const char *name); /* Terminated; fails the test if there is none. */
char *made_keys(const char *name);         /* "jwks" or "rotated": the document; to free(). */
size_t made_n_tokens(void);
const json_t *made_providers(void); /* The rows of provider_tokens.py, each with its "token". */

#endif

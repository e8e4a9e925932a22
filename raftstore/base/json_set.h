/* Sets a field of a Jansson object.  A value that cannot be created, such as a string that is not UTF-8,
 * leaves the object unchanged. */
#ifndef HOLDFAST_BASE_JSON_SET_H
#define HOLDFAST_BASE_JSON_SET_H

#include <stdint.h>

#include <jansson.h>

/* Takes ownership of `value`. */
static inline void json_set(json_t *object, const char *key, json_t *value)
{
    (void)json_object_set_new(object, key, value);
}

static inline void json_set_string(json_t *object, const char *key, const char *value)
{
    json_set(object, key, json_string(value));
}

static inline void json_set_number(json_t *object, const char *key, uint64_t value)
{
    json_set(object, key, json_integer((json_int_t)value));
}

static inline void json_set_bool(json_t *object, const char *key, bool value)
{
    json_set(object, key, json_boolean(value));
}

#endif

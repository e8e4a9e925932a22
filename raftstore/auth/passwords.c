#include "raftstore/auth/passwords.h"

#include "raftstore/auth/password_hash.h"
#include "raftstore/base/text_file.h"

#include <assert.h>
#include <errno.h>
#include <gnutls/crypto.h>
#include <stdlib.h>
#include <strings.h>
#include <sys/stat.h>

#define DIGEST_BYTES 32u

struct password {
    struct bytes name;  /* The user name; points into passwords.text. */
    const char *hash;   /* Points into passwords.text; NULL = a plaintext password. */
    const char *format; /* Static name of the hash's format. */
    bool has_digest;    /* False for a hash until a login has supplied its password. */
    uint8_t digest[DIGEST_BYTES];
};

struct password_attempt {
    struct buf name;
    struct buf password; /* NUL-terminated. */
    uint8_t digest[DIGEST_BYTES];
    struct buf hashes;   /* A sequence of NUL-terminated hashes. */
    const char *matched; /* The hash that matches, within `hashes`; NULL = none. */
};

struct passwords {
    struct buf text;        /* The file's text, with the plaintext passwords wiped. */
    const char *first_hash; /* NULL if the file has only plaintext passwords. */
    struct password *list;
    size_t n;
};

static void digest_of(struct bytes password, uint8_t out[DIGEST_BYTES])
{
    int rv = gnutls_hash_fast(GNUTLS_DIG_SHA256, password.data, password.size, out);
    assert(rv == 0); /* GnuTLS always provides SHA-256. */
}

void passwords_forget(struct buf *text)
{
    if (text->data != NULL)
        explicit_bzero(text->data, text->size_alloc);
    buf_deinit(text);
}

void passwords_free(struct passwords *passwords)
{
    if (passwords == NULL)
        return;
    buf_deinit(&passwords->text);
    free(passwords->list);
    free(passwords);
}

/* ---- The file ---------------------------------------------------------------------------- */

static bool is_visible(struct bytes text)
{
    const uint8_t *p = text.data;
    for (size_t i = 0; i < text.size; i++)
        if (p[i] <= ' ' || p[i] > '~')
            return false;
    return true;
}

/* Parse one line in place, and wipe a plaintext password.
 * Return: NULL, or an error message that the caller frees. */
static char *take_line(struct passwords *p, char *line)
{
    line += strspn(line, " \t");
    for (size_t n = strlen(line); n > 0 && (line[n - 1] == ' ' || line[n - 1] == '\t'); n--)
        line[n - 1] = '\0';
    if (line[0] == '\0' || line[0] == '#')
        return NULL;
    char *colon = strchr(line, ':');
    if (colon == NULL || colon == line)
        return xstrdup("must be NAME:PASSWORD");
    struct password *new = &p->list[p->n];
    struct bytes password = bytes_str(colon + 1);
    new->name = bytes_of(line, (size_t)(colon - line));
    if (!is_visible(new->name) || !is_visible(password))
        return xstrdup("only visible ASCII characters are allowed, and no spaces");
    char *message = password_hash_classify(colon + 1, &new->format);
    if (message != NULL)
        return message;
    if (new->format != NULL) {
        new->hash = colon + 1;
        p->first_hash = p->first_hash != NULL ? p->first_hash : new->hash;
    } else if (password.size >= PASSWORD_BYTES_MIN && password.size <= PASSWORD_BYTES_MAX) {
        digest_of(password, new->digest);
        new->has_digest = true;
        explicit_bzero(colon + 1, password.size);
    } else {
        return xstrdup(
            "a password must have 16 to 256 characters; `openssl rand -hex 20` makes one");
    }
    p->n++;
    return NULL;
}

int passwords_parse(struct buf *text, struct passwords **ret_passwords, char **ret_message)
{
    const char *not_text = text_file_clean(text);
    size_t n_lines = 1, number = 0;
    if (not_text != NULL) {
        *ret_message = xstrdup(not_text);
        return -EINVAL;
    }
    /* text_file_read() leaves room for the NUL, so no reallocation copies the passwords. */
    buf_add(text, "", 1);
    for (size_t i = 0; i < text->size; i++)
        n_lines += text->data[i] == '\n';
    struct passwords *p = xcalloc(1, sizeof *p);
    p->list = xcalloc(n_lines, sizeof *p->list);
    char *rest = (char *)text->data, *wrong = NULL;
    while (rest != NULL && wrong == NULL) {
        number++;
        wrong = take_line(p, strsep(&rest, "\n"));
    }
    if (wrong != NULL) {
        *ret_message = xasprintf("line %zu: %s", number, wrong);
        free(wrong);
        passwords_free(p);
        return -EINVAL;
    }
    p->text = *text;
    *text = BUF_INIT;
    *ret_passwords = p;
    return 0;
}

int passwords_load(const char *path,
                   bool may_be_empty,
                   struct passwords **ret_passwords,
                   char **ret_message)
{
    struct buf text = BUF_INIT;
    struct stat st;
    int rv = text_file_read(path, PASSWORDS_BYTES_MAX, &text);
    if (rv == 0 && stat(path, &st) == 0 && S_ISREG(st.st_mode) && (st.st_mode & S_IROTH) != 0) {
        *ret_message =
            xstrdup("every user of this machine can read the file: restrict it with chmod o= FILE");
        rv = -EINVAL;
    } else if (rv == 0) {
        rv = passwords_parse(&text, ret_passwords, ret_message);
    } else {
        *ret_message = xstrdup(rv == -EFBIG ? "the file is larger than 4 MiB" : strerror(-rv));
        rv = -EINVAL;
    }
    passwords_forget(&text);
    if (rv == 0 && !may_be_empty && passwords_count(*ret_passwords) == 0) {
        passwords_free(*ret_passwords);
        *ret_passwords = NULL;
        *ret_message = xstrdup("the file has no line NAME:PASSWORD");
        rv = -EINVAL;
    }
    return rv;
}

size_t passwords_count(const struct passwords *passwords)
{
    return passwords->n;
}

void passwords_describe(const struct passwords *passwords, struct buf *out)
{
    for (size_t i = 0; i < passwords->n; i++) {
        const struct password *p = &passwords->list[i];
        buf_printf(out, "    %.*s (%s)\n", (int)p->name.size, (const char *)p->name.data,
                   p->hash != NULL ? p->format : "plaintext");
    }
}

/* ---- Requests ---------------------------------------------------------------------------- */

/* The loop never stops early, so that its timing reveals nothing about a password. */
bool passwords_match(const struct passwords *passwords, struct bytes name, struct bytes password)
{
    uint8_t digest[DIGEST_BYTES];
    bool found = false;
    digest_of(password, digest);
    for (size_t i = 0; i < passwords->n; i++) {
        const struct password *p = &passwords->list[i];
        if (p->has_digest && bytes_equal(p->name, name))
            found |= gnutls_memcmp(p->digest, digest, DIGEST_BYTES) == 0;
    }
    return found;
}

struct bytes passwords_find_name(const struct passwords *passwords, struct bytes name)
{
    struct bytes found = bytes_of(NULL, 0);
    /* Visit every line, so that the time does not reveal which names exist. */
    for (size_t i = 0; i < passwords->n; i++)
        if (bytes_equal(passwords->list[i].name, name))
            found = passwords->list[i].name;
    return found;
}

bool passwords_has_hash(const struct passwords *passwords, struct bytes name)
{
    for (size_t i = 0; i < passwords->n; i++)
        if (passwords->list[i].hash != NULL && bytes_equal(passwords->list[i].name, name))
            return true;
    return false;
}

bool passwords_may_verify(const struct passwords *passwords, struct bytes password)
{
    /* libcrypt would ignore everything after a NUL. */
    return passwords->first_hash != NULL && password.size > 0 &&
           password.size <= PASSWORD_BYTES_MAX &&
           memchr(password.data, '\0', password.size) == NULL;
}

static struct bytes view(const struct buf *b)
{
    return buf_bytes(b);
}

struct password_attempt *
password_attempt_new(const struct passwords *passwords, struct bytes name, struct bytes password)
{
    assert(passwords_may_verify(passwords, password));
    struct password_attempt *a = xcalloc(1, sizeof *a);
    buf_add(&a->name, name.data, name.size);
    /* Allocate once, because reallocation would leave a copy of the password. */
    (void)buf_reserve(&a->password, password.size + 1);
    buf_add(&a->password, password.data, password.size);
    buf_add(&a->password, "", 1);
    digest_of(password, a->digest);
    for (size_t i = 0; i < passwords->n; i++) {
        const struct password *p = &passwords->list[i];
        if (p->hash != NULL && bytes_equal(p->name, name))
            buf_add(&a->hashes, p->hash, strlen(p->hash) + 1);
    }
    /* Compute a hash for an unknown name too, so that the response time does not reveal which names
     * exist. passwords_remember() rejects a match, because no line has this name and hash. */
    if (a->hashes.size == 0)
        buf_add(&a->hashes, passwords->first_hash, strlen(passwords->first_hash) + 1);
    return a;
}

void password_attempt_free(struct password_attempt *attempt)
{
    if (attempt == NULL)
        return;
    buf_deinit(&attempt->name);
    buf_deinit(&attempt->hashes);
    passwords_forget(&attempt->password);
    explicit_bzero(attempt->digest, DIGEST_BYTES);
    free(attempt);
}

void password_attempt_verify(struct password_attempt *attempt)
{
    const char *hash = (const char *)attempt->hashes.data, *end = hash + attempt->hashes.size;
    for (; hash < end; hash += strlen(hash) + 1)
        if (password_hash_verify(hash, (const char *)attempt->password.data))
            attempt->matched = hash;
}

struct bytes password_attempt_name(const struct password_attempt *attempt)
{
    return buf_bytes(&attempt->name);
}

struct bytes password_attempt_password(const struct password_attempt *attempt)
{
    return bytes_of(attempt->password.data, attempt->password.size - 1);
}

bool password_attempt_equal(const struct password_attempt *a, const struct password_attempt *b)
{
    return bytes_equal(view(&a->name), view(&b->name)) &&
           bytes_equal(view(&a->hashes), view(&b->hashes)) &&
           gnutls_memcmp(a->digest, b->digest, DIGEST_BYTES) == 0;
}

/* Store `digest` in the line with this name and hash. The search starts at *io_index and wraps
 * around. Return: true, with the line's index in *io_index; false if there is no such line. */
static bool cache_digest(struct passwords *passwords,
                         struct bytes name,
                         const char *hash,
                         const uint8_t digest[DIGEST_BYTES],
                         size_t *io_index)
{
    for (size_t i = 0; i < passwords->n; i++) {
        size_t index = (*io_index + i) % passwords->n;
        struct password *p = &passwords->list[index];
        if (p->hash != NULL && bytes_equal(p->name, name) && strcmp(p->hash, hash) == 0) {
            memcpy(p->digest, digest, DIGEST_BYTES);
            p->has_digest = true;
            *io_index = index;
            return true;
        }
    }
    return false;
}

bool passwords_remember(struct passwords *passwords, const struct password_attempt *attempt)
{
    size_t index = 0;
    return attempt->matched != NULL &&
           cache_digest(passwords, view(&attempt->name), attempt->matched, attempt->digest, &index);
}

void passwords_inherit(struct passwords *passwords, const struct passwords *previous)
{
    size_t index = 0; /* An edit rarely reorders lines, so each search resumes at the last match. */
    for (size_t i = 0; i < previous->n; i++) {
        const struct password *p = &previous->list[i];
        if (p->hash != NULL && p->has_digest)
            (void)cache_digest(passwords, p->name, p->hash, p->digest, &index);
    }
}

bool passwords_parse_basic(const char *authorization,
                           struct buf *ret_text,
                           struct bytes *ret_name,
                           struct bytes *ret_password)
{
    static const char scheme[] = "Basic ";
    gnutls_datum_t decoded = {0};
    if (authorization == NULL || strncasecmp(authorization, scheme, sizeof scheme - 1) != 0)
        return false;
    const char *text = authorization + sizeof scheme - 1;
    text += strspn(text, " ");
    const gnutls_datum_t encoded = {(uint8_t *)(uintptr_t)text, (unsigned)strcspn(text, " \t")};
    if (encoded.size == 0 || gnutls_base64_decode2(&encoded, &decoded) < 0)
        return false;
    buf_add(ret_text, decoded.data, decoded.size);
    if (decoded.data != NULL)
        explicit_bzero(decoded.data, decoded.size);
    gnutls_free(decoded.data);
    const uint8_t *colon = ret_text->size > 0 ? memchr(ret_text->data, ':', ret_text->size) : NULL;
    if (colon == NULL)
        return false;
    *ret_name = bytes_of(ret_text->data, (size_t)(colon - ret_text->data));
    *ret_password = bytes_of(colon + 1, ret_text->size - ret_name->size - 1);
    return true;
}

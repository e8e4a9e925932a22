#include "tools/gateway/token/jwks_fetch.h"

#include "raftstore/base/address.h"
#include "raftstore/base/ca_bundle.h"
#include "raftstore/base/text_file.h"
#include "raftstore/base/url.h"
#include "raftstore/base/version.h"
#include "tools/gateway/token/jwks.h"

#include <curl/curl.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

/* Size limit of a bearer token file; far more than fits in HTTP headers. */
#define TOKEN_BYTES_MAX 65536

struct transfer {
    struct buf *document;
    size_t start; /* document->size before the transfer. */
    bool too_long;
    const atomic_bool *cancel;
};

void jwks_fetch_init(void)
{
    if (curl_global_init(CURL_GLOBAL_DEFAULT) != CURLE_OK)
        abort(); /* Out of memory. */
}

bool jwks_location_is_url(const char *location)
{
    return strstr(location, "://") != NULL;
}

bool jwks_location_is_https(const char *location)
{
    return strncasecmp(location, "https:", 6) == 0;
}

/* Return true if the URL's host is a loopback address. */
static bool host_is_loopback(CURLU *url)
{
    char *host = NULL;
    if (curl_url_get(url, CURLUPART_HOST, &host, 0) != CURLUE_OK)
        return false;
    bool loopback = address_host_is_loopback(host);
    curl_free(host);
    return loopback;
}

static bool has_user(CURLU *url)
{
    char *user = NULL;
    bool has = curl_url_get(url, CURLUPART_USER, &user, 0) == CURLUE_OK;
    curl_free(user);
    return has;
}

/* Parse a URL. Return: a handle to free with curl_url_cleanup(); NULL if the URL is invalid. */
static CURLU *parse_url(const char *text)
{
    CURLU *url = curl_url();
    if (url == NULL)
        abort(); /* Out of memory. */
    if (curl_url_set(url, CURLUPART_URL, text, CURLU_NON_SUPPORT_SCHEME) == CURLUE_OK)
        return url;
    curl_url_cleanup(url);
    return NULL;
}

static const char *check_url(CURLU *url, bool with_token)
{
    char *scheme = NULL;
    const char *wrong = NULL;
    if (url == NULL || curl_url_get(url, CURLUPART_SCHEME, &scheme, 0) != CURLUE_OK)
        return "not a URL";
    if (strcmp(scheme, "http") == 0 && !host_is_loopback(url))
        wrong = "keys must be fetched over https (http only from this machine): an attacker who "
                "alters them in transit can forge tokens";
    else if (strcmp(scheme, "http") != 0 && strcmp(scheme, "https") != 0)
        wrong = "the key location is neither an https URL nor a file";
    else if (with_token && has_user(url))
        wrong = "the URL has a user name, and a token file is also set: use only one credential";
    curl_free(scheme);
    return wrong;
}

int jwks_place_check(const struct jwks_place *place, const char **ret_message)
{
    const char *wrong = NULL;
    if (jwks_location_is_url(place->location)) {
        CURLU *url = parse_url(place->location);
        wrong = check_url(url, place->token_file != NULL);
        curl_url_cleanup(url);
    } else if (place->location[0] == '\0') {
        wrong = "the name of the key file is empty";
    } else if (place->token_file != NULL) {
        wrong = "a token file is for a key server, but the keys are read from a file";
    }
    if (wrong == NULL)
        return 0;
    *ret_message = wrong;
    return -EINVAL;
}

/* Append to the document. Return: false if it would exceed JWKS_BYTES_MAX. */
static bool append(struct transfer *t, const void *data, size_t size)
{
    t->too_long = size > JWKS_BYTES_MAX - (t->document->size - t->start);
    if (!t->too_long)
        buf_add(t->document, data, size);
    return !t->too_long;
}

static size_t on_data(char *data, size_t size, size_t count, void *arg)
{
    return append(arg, data, size * count) ? size * count : 0;
}

static int on_progress(void *arg, curl_off_t a, curl_off_t b, curl_off_t c, curl_off_t d)
{
    const struct transfer *t = arg;
    /* The progress counters are unused; this callback only cancels. */
    (void)a, (void)b, (void)c, (void)d;
    return t->cancel != NULL && atomic_load(t->cancel) ? 1 : 0;
}

static void set_up(CURL *curl, struct transfer *t, const struct jwks_place *place, uint64_t ms)
{
    char agent[VERSION_AGENT_BYTES];
    CURLU *url = parse_url(place->location); /* Validated by jwks_place_check(). */
    curl_easy_setopt(curl, CURLOPT_URL, place->location);
    curl_easy_setopt(curl, CURLOPT_PROTOCOLS_STR, "http,https");
    curl_easy_setopt(curl, CURLOPT_FOLLOWLOCATION, 0L);
    curl_easy_setopt(curl, CURLOPT_SSL_VERIFYPEER, 1L);
    curl_easy_setopt(curl, CURLOPT_SSL_VERIFYHOST, 2L);
    curl_easy_setopt(curl, CURLOPT_SSLVERSION, (long)CURL_SSLVERSION_TLSv1_2);
    const char *ca_file = place->ca_file != NULL ? place->ca_file : ca_bundle_elsewhere();
    if (ca_file != NULL) {
        curl_easy_setopt(curl, CURLOPT_CAINFO, ca_file);
        curl_easy_setopt(curl, CURLOPT_CAPATH, NULL);
    }
    if (host_is_loopback(url))
        /* Bypass proxies, which would connect to their own loopback address instead of this host's.
         */
        curl_easy_setopt(curl, CURLOPT_PROXY, "");
    curl_url_cleanup(url);
    curl_easy_setopt(curl, CURLOPT_USERAGENT, version_agent("holdfast", agent));
    /* Some servers always compress. on_data() limits the decompressed size. */
    curl_easy_setopt(curl, CURLOPT_ACCEPT_ENCODING, "gzip");
    curl_easy_setopt(curl, CURLOPT_NOSIGNAL, 1L);
#if LIBCURL_VERSION_NUM >= 0x075700
    curl_easy_setopt(curl, CURLOPT_QUICK_EXIT, 1L); /* Do not wait for a stalled DNS thread. */
#endif
    curl_easy_setopt(curl, CURLOPT_TIMEOUT_MS, ms < INT32_MAX ? (long)ms : INT32_MAX);
    curl_easy_setopt(curl, CURLOPT_MAXFILESIZE, (long)JWKS_BYTES_MAX);
    curl_easy_setopt(curl, CURLOPT_WRITEFUNCTION, on_data);
    curl_easy_setopt(curl, CURLOPT_WRITEDATA, t);
    curl_easy_setopt(curl, CURLOPT_NOPROGRESS, 0L);
    curl_easy_setopt(curl, CURLOPT_XFERINFOFUNCTION, on_progress);
    curl_easy_setopt(curl, CURLOPT_XFERINFODATA, t);
}

/* ---- Bearer token ---------------------------------------------------------------------- */

/* Read a bearer token from a one-line file. Return: false, with an error appended to `message`. */
static bool read_token(const char *path, struct buf *ret_token, struct buf *message)
{
    const char *wrong = NULL;
    int rv = text_file_read(path, TOKEN_BYTES_MAX, ret_token);
    if (rv == 0)
        wrong = text_file_clean(ret_token);
    else
        wrong = rv == -EFBIG ? "too long for a token" : strerror(-rv);
    while (ret_token->size > 0 && strchr(" \t\n", ret_token->data[ret_token->size - 1]) != NULL)
        ret_token->size--;
    if (wrong == NULL && ret_token->size == 0)
        wrong = "the file is empty";
    /* Reject spaces and control characters, which could inject HTTP headers. */
    for (size_t i = 0; wrong == NULL && i < ret_token->size; i++)
        if (ret_token->data[i] <= ' ' || ret_token->data[i] >= 0x7f)
            wrong = "the token must be one line without spaces";
    buf_add(ret_token, "", 1);
    if (wrong != NULL)
        buf_printf(message, "the token file %s: %s", path, wrong);
    return wrong == NULL;
}

int jwks_token_check(const char *path, char **ret_message)
{
    struct buf token = BUF_INIT, message = BUF_INIT;
    bool is_good = read_token(path, &token, &message);
    buf_deinit(&token);
    if (!is_good)
        *ret_message = xasprintf("%.*s", (int)message.size, (const char *)message.data);
    buf_deinit(&message);
    return is_good ? 0 : -EINVAL;
}

/* ---- Fetching -------------------------------------------------------------------------- */

/* Append an error message for an HTTP status other than 200. */
static void
explain_status(CURL *curl, const struct jwks_place *place, long status, struct buf *message)
{
    char *target = NULL;
    CURLU *url = parse_url(place->location);
    bool has_credential = place->token_file != NULL || has_user(url);
    curl_url_cleanup(url);
    buf_printf(message, "the server responded with status %ld", status);
    (void)curl_easy_getinfo(curl, CURLINFO_REDIRECT_URL, &target);
    if (target != NULL) {
        char *shown = url_without_secrets(target);
        buf_printf(
            message,
            " and redirects to %s, which is not followed: configure that URL if it is correct",
            shown);
        free(shown);
    } else if (status == 401 || status == 403) {
        buf_printf(message, "%s",
                   has_credential ? ": the key server rejected the credential"
                                  : ": the key server may require a credential");
    }
}

static int fetch_url(struct transfer *t,
                     const struct jwks_place *place,
                     uint64_t timeout_ms,
                     struct buf *message,
                     uint64_t *ret_retry_after_s)
{
    char words[CURL_ERROR_SIZE] = "";
    long status = 0;
    curl_off_t after_s = 0;
    struct buf token = BUF_INIT;
    int result = 0;
    if (place->token_file != NULL && !read_token(place->token_file, &token, message)) {
        buf_deinit(&token);
        return -EIO;
    }
    CURL *curl = curl_easy_init();
    if (curl == NULL)
        abort(); /* Out of memory. */
    set_up(curl, t, place, timeout_ms);
    if (place->token_file != NULL) {
        curl_easy_setopt(curl, CURLOPT_HTTPAUTH, CURLAUTH_BEARER);
        curl_easy_setopt(curl, CURLOPT_XOAUTH2_BEARER, (const char *)token.data);
    }
    curl_easy_setopt(curl, CURLOPT_ERRORBUFFER, words);
    CURLcode code = curl_easy_perform(curl);
    (void)curl_easy_getinfo(curl, CURLINFO_RESPONSE_CODE, &status);
    (void)curl_easy_getinfo(curl, CURLINFO_RETRY_AFTER, &after_s);
    if (t->too_long || code == CURLE_FILESIZE_EXCEEDED) {
        buf_printf(message, "the document is longer than 256 KiB");
        result = -EFBIG;
    } else if (code != CURLE_OK) {
        /* Use the generic error text if libcurl's detailed message might quote a proxy URL with its
         * password. */
        bool quiet = words[0] == '\0' || strchr(words, '@') != NULL;
        buf_printf(message, "%s", quiet ? curl_easy_strerror(code) : words);
        result = -EIO;
    } else if (status != 200) {
        explain_status(curl, place, status, message);
        *ret_retry_after_s = after_s > 0 ? (uint64_t)after_s : 0;
        result = -EIO;
    }
    curl_easy_cleanup(curl);
    buf_deinit(&token);
    return result;
}

static int fetch_file(struct buf *document, const char *path, struct buf *message)
{
    int result = text_file_read(path, JWKS_BYTES_MAX, document);
    if (result == -EFBIG) {
        buf_printf(message, "the document is longer than 256 KiB");
    } else if (result < 0) {
        buf_printf(message, "%s", strerror(-result));
        result = -EIO;
    }
    return result;
}

int jwks_fetch(const struct jwks_place *place,
               uint64_t timeout_ms,
               const atomic_bool *cancel,
               struct buf *ret_document,
               struct jwks_failure *ret_failure)
{
    struct transfer t = {ret_document, ret_document->size, false, cancel};
    struct buf message = BUF_INIT;
    const char *wrong = NULL;
    uint64_t retry_after_s = 0;
    int result = jwks_place_check(place, &wrong);
    if (result < 0)
        buf_printf(&message, "%s", wrong);
    else if (jwks_location_is_url(place->location))
        result = fetch_url(&t, place, timeout_ms, &message, &retry_after_s);
    else
        result = fetch_file(ret_document, place->location, &message);
    if (result < 0) {
        ret_document->size = t.start;
        buf_add(&message, "", 1);
        *ret_failure = (struct jwks_failure){(char *)message.data, retry_after_s};
    }
    return result;
}

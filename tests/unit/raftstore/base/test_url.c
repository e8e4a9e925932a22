#include "raftstore/base/url.h"
#include "tests/unit/support/test.h"

#include <stdlib.h>

TEST(secrets_of_a_url_are_not_shown)
{
    static const struct {
        const char *url;
        const char *shown;
    } cases[] = {
        {"https://keys.example/jwks", "https://keys.example/jwks"},
        {"https://keys.example:8443", "https://keys.example:8443"},
        {"http://[::1]:8080/jwks", "http://[::1]:8080/jwks"},
        {"https://me:s3cret@keys.example/jwks", "https://***@keys.example/jwks"},
        {"https://s3cret@[::1]:8080/jwks", "https://***@[::1]:8080/jwks"},
        {"https://:s3cret@keys.example", "https://***@keys.example"},
        {"https://me:s3cret%40%2f@keys.example/", "https://***@keys.example/"},
        {"https://keys.example/jwks?key=s3cret", "https://keys.example/jwks?***"},
        {"https://keys.example/jwks?s3cret#s3cret", "https://keys.example/jwks?***"},
        {"https://keys.example/jwks#s3cret", "https://keys.example/jwks#***"},
        {"https://me:s3cret@keys.example?key=s3cret", "https://***@keys.example?***"},
        /* Passwords that should have been escaped. */
        {"https://me:s3@cret@keys.example/", "https://***@keys.example/"},
        {"https://me:s3/cret@keys.example/", "https://***@keys.example/"},
        {"https://me:s3@cr/et@keys.example/", "https://***@keys.example/"},
        {"https://s3/cret@keys.example/", "https://***@keys.example/"},
        {"https://me:s3?cret@keys.example/", "https://***"},
        {"https://me:s3#cret@keys.example/", "https://***"},
        {"https://me:s3@c?r@keys.example/", "https://***"},
        {"https://me:s3://cret@keys.example/", "https://***@keys.example/"},
        {"https://me:s3\"c r\\et@keys.example/", "https://***@keys.example/"},
        /* An '@' in the query does not mark credentials. */
        {"https://keys.example/jwks?contact=me@b.example", "https://keys.example/jwks?***"},
        {"https://keys.example:443?contact=me@b.example", "https://keys.example:443?***"},
        {"http://[::1]:80/?contact=me@b.example", "http://[::1]:80/?***"},
        {"http://[::1?contact=me@b.example", "http://***"},
        /* Malformed URLs. */
        {"me:s3cret@keys.example/jwks", "***@keys.example/jwks"},
        {"https:/me:s3cret@keys.example/jwks", "***@keys.example/jwks"},
        {"me:s3://cret@keys.example/jwks", "***@keys.example/jwks"},
        {" https://me:s3cret@keys.example/jwks", "***@keys.example/jwks"},
        {"://me:s3cret@keys.example", "***@keys.example"},
        {"keys.example:4318?key=s3cret", "keys.example:4318?***"},
        {"https://", "https://"},
        {"", ""},
        /* Files. */
        {"/etc/holdfast/keys@2?.json", "/etc/holdfast/keys@2?.json"},
        {"./keys#1@2.json", "./keys#1@2.json"},
        {"keys.json", "keys.json"},
    };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        char *shown = url_without_secrets(cases[i].url);
        assert_string_equal(shown, cases[i].shown);
        free(shown);
    }
}

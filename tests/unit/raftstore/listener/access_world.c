#include "tests/unit/raftstore/listener/access_world.h"
#include "tests/unit/support/test.h"

static const char policy_text[] =
    "{\"version\": 1, \"roles\": {"
    " \"web\": {\"allow\": [{\"verbs\": [\"read\", \"acquire\"], \"paths\": [\"web\", "
    "\"ops/deep/a\"]}],"
    "   \"deny\": [{\"verbs\": [\"read\", \"acquire\"], \"paths\": [\"web/secret\"]}]},"
    " \"writer\": {\"allow\": [{\"verbs\": [\"acquire\"], \"paths\": [\"web\", \"db\"]}]},"
    " \"reader\": {\"allow\": [{\"verbs\": [\"read\"], \"paths\": [\"/\"]}]},"
    " \"operator\": {\"allow\": [{\"verbs\": [\"break\", \"admin\"], \"paths\": [\"/\"]}]}},"
    " \"bindings\": [{\"certificate\": \"mount/web*\", \"roles\": [\"web\"]},"
    "  {\"certificate\": \"gateway/g\", \"roles\": [\"writer\"]},"
    "  {\"certificate\": \"client/auditor\", \"roles\": [\"reader\"]},"
    "  {\"certificate\": \"client/root\", \"roles\": [\"operator\"]},"
    "  {\"subject\": \"client/eve\", \"roles\": [\"operator\", \"reader\", \"writer\"]}]}";

const struct identity web1 = {IDENTITY_MOUNT, 0, "web1"};
const struct identity web2 = {IDENTITY_MOUNT, 0, "web2"};
const struct identity gateway = {IDENTITY_GATEWAY, 0, "g"};
const struct identity auditor = {IDENTITY_CLIENT, 0, "auditor"};
const struct identity root = {IDENTITY_CLIENT, 0, "root"};
const struct identity eve = {IDENTITY_CLIENT, 0, "eve"};
const struct identity node1 = {IDENTITY_NODE, 1, "1"};

struct lock_result apply(struct world *w, struct lock_command c)
{
    struct lock_effects effects;
    c.stamp_ns = 1000;
    c.seq = ++w->seq;
    lock_step(w->table, ++w->index, &c, &effects);
    return effects.result;
}

uint64_t open_session(struct world *w, const char *host)
{
    struct lock_result r =
        apply(w, (struct lock_command){
                     .op = LOCK_OP_SESSION_OPEN, .ttl_ms = 30000, .host = bytes_str(host)});
    assert_int_equal(r.code, LOCK_OK);
    return r.session_id;
}

uint64_t hold(struct world *w, uint64_t session, const char *path, const char *owner)
{
    struct lock_command c = {.op = LOCK_OP_ACQUIRE,
                             .flags = LOCK_F_PARENTS,
                             .session_id = session,
                             .n_paths = 1,
                             .owner = bytes_str(owner),
                             .mode = LOCK_EXCLUSIVE,
                             .end = LOCK_RANGE_END};
    c.paths[0] = bytes_str(path);
    struct lock_result r = apply(w, c);
    assert_int_equal(r.code, LOCK_OK);
    return r.token;
}

struct access_policy *load(const char *text)
{
    struct policy *policy = NULL;
    char *sentence = NULL;
    if (policy_parse(bytes_str(text), &policy, &sentence) < 0)
        fail_msg("%s", sentence);
    return access_policy_new(policy);
}

void begin(struct world *w)
{
    *w = (struct world){.table = lock_table_new(), .policy = load(policy_text)};
    w->session_web1 = open_session(w, "web1");
    w->session_gateway = open_session(w, "gateway/g");
    w->session_auditor = open_session(w, "client/auditor");
    w->session_root = open_session(w, "client/root");
}

void end(struct world *w)
{
    access_policy_unref(w->policy);
    lock_table_free(w->table);
}

struct access access_of(struct world *w, const struct identity *identity)
{
    struct access a = {0};
    access_update(&a, identity, w->policy);
    assert_non_null(a.rights);
    return a;
}

struct access_state leader(const struct world *w)
{
    return (struct access_state){w->table, true, true};
}

struct lock_command command(uint64_t session, enum lock_op op, const char *a, const char *b)
{
    struct lock_command c = {.op = op, .session_id = session, .end = LOCK_RANGE_END};
    if (a != NULL)
        c.paths[c.n_paths++] = bytes_str(a);
    if (b != NULL)
        c.paths[c.n_paths++] = bytes_str(b);
    c.owner = bytes_str("o");
    return c;
}

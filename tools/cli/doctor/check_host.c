/* File checks of `holdfast doctor` for this host's node: user, certificates, policy and data
 * directory. */
#include "tools/cli/core/paths.h"
#include "tools/cli/core/subprocess.h"
#include "tools/cli/doctor/doctor.h"

#include "raftstore/auth/policy.h"
#include "raftstore/base/json_set.h"

#include <dirent.h>
#include <errno.h>
#include <grp.h>
#include <inttypes.h>
#include <pwd.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#define SERVICE_USER "holdfastd" /* User of the systemd unit, which may be a dynamic user. */
#define GROUPS_MAX   256
#define ROUNDS_MAX   16 /* Maximum message exchanges in a TLS handshake. */

/* ---- Permissions of the service user --------------------------------------------------------- */

struct access_check {
    const struct passwd *user;
    const char *path;
    int mode;
};

/* Drop root and call access().  Return: a positive errno; 0 if allowed or if the test failed. */
static int access_in_child(const void *arg)
{
    const struct access_check *c = arg;
    gid_t groups[GROUPS_MAX];
    int n = GROUPS_MAX;
    if (getgrouplist(c->user->pw_name, c->user->pw_gid, groups, &n) < 0)
        n = GROUPS_MAX;
    if (setgroups((size_t)n, groups) < 0 || setgid(c->user->pw_gid) < 0 ||
        setuid(c->user->pw_uid) < 0)
        return 0;
    return access(c->path, c->mode) < 0 ? errno : 0;
}

/* Call access() as `user`, in a child process because dropping root is irreversible.
 *
 * Return: 0 or a positive errno. */
static int access_as(const struct passwd *user, const char *path, int mode)
{
    if (user == NULL || geteuid() != 0 || user->pw_uid == 0)
        return faccessat(AT_FDCWD, path, mode, AT_EACCESS) < 0 ? errno : 0;
    int status = subprocess_run(access_in_child, &(struct access_check){user, path, mode});
    return status > 0 ? status : 0;
}

/* Return a remedy that gives `user` access to `path`, which parent directories may be blocking.
 * The caller frees it.
 *
 * @dir: the directory that the user should own; NULL = `path` is not secret. */
static char *access_remedy(const struct passwd *user, const char *path, const char *dir)
{
    struct buf out = BUF_INIT;
    const char *target = dir != NULL ? dir : path;
    buf_printf(&out, "give the node's user access:");
    for (const char *slash = strchr(target + 1, '/'); slash != NULL;
         slash = strchr(slash + 1, '/')) {
        char *above = xasprintf("%.*s", (int)(slash - target), target), *word = advice_quote(above);
        if (access_as(user, above, X_OK) == EACCES)
            buf_printf(&out, ADVICE_RUN "chmod a+x %s", word);
        free(word);
        free(above);
    }
    char *word = advice_quote(target);
    if (dir == NULL)
        buf_printf(&out, ADVICE_RUN "chmod a+r %s", word);
    else
        buf_printf(&out, ADVICE_RUN "chown -R %s %s/ && chmod -R u+rwX %s/",
                   user != NULL ? user->pw_name : SERVICE_USER, word, word);
    free(word);
    buf_add(&out, "", 1);
    return (char *)out.data;
}

/* ---- Certificates ---------------------------------------------------------------------------- */

/* Test whether peers with the same CA would accept the certificate, using an in-memory handshake.
 *
 * Return: NULL on success, or an owned error message. */
static char *try_handshake(struct tls_context *context)
{
    struct tls_session *sides[2] = {tls_session_new(context, TLS_CLIENT),
                                    tls_session_new(context, TLS_SERVER)};
    struct buf plain = BUF_INIT;
    char *why = NULL;
    for (unsigned i = 0; i < ROUNDS_MAX && why == NULL; i++) {
        struct buf *wire = tls_wire(sides[i % 2]);
        struct tls_session *to = sides[(i + 1) % 2];
        if (wire->size > 0 && tls_input(to, buf_bytes(wire), &plain) < 0) {
            const char *error = tls_session_error(to), *reason = strstr(error, ": ");
            why = xstrdup(reason != NULL ? reason + 2 : error);
        }
        wire->size = 0;
    }
    buf_deinit(&plain);
    tls_session_free(sides[0]);
    tls_session_free(sides[1]);
    return why;
}

bool doctor_is_managed(const char *dir)
{
    /* Both commands create HOST_MOUNT_TLS, except on a gateway's host. */
    return strcmp(dir, HOST_GATEWAY_TLS) == 0 ||
           (strncmp(dir, HOST_NODE_TLS, strlen(HOST_NODE_TLS)) == 0 &&
            access(HOST_MOUNT_TLS, F_OK) == 0);
}

char *doctor_renewal_remedy(const char *dir, const char *name)
{
    if (doctor_is_managed(dir))
        return xstrdup("renew the certificate, and check the service holdfast-renew:" ADVICE_RUN
                       "holdfast cert renew");
    if (strncmp(name, "client/", strlen("client/")) == 0)
        return doctor_reissue_remedy(dir);
    char *file = xstrdup(name), *slash = strchr(file, '/');
    if (slash != NULL)
        *slash = '-';
    const char *ca = "CA_DIR";
    char *text =
        xasprintf("renew the certificate on the host that has %s/ca.key:\n"
                  "        mv %s/%s %s/%s-old\n"
                  "        holdfast cert %s %s\n"
                  "    then copy %s/%s/* to %s on this host; the files are reloaded within 30 s",
                  ca, ca, file, ca, file, ca, name, ca, file, dir);
    free(file);
    return text;
}

/* Report a certificate that is not valid now or expires soon.  Return: true if it is valid now. */
static bool
check_times(struct doctor *d, const char *dir, const struct tls_context *context, const char *name)
{
    int64_t now_s = (int64_t)(clock_wall_ns(clock_system()) / NS_PER_S);
    struct tls_validity validity = tls_context_validity(context);
    if (!doctor_is_managed(dir))
        validity.begins_s = 0; /* A manual renewal needs the full notice, whatever the lifetime. */
    int64_t left_s = validity.expires_s - now_s;
    char left[32], *message = NULL;
    bool good = tls_context_check_time(context, now_s, &message) == 0;
    if (!good)
        doctor_report(d, "certificate-time", xasprintf("%s/tls.crt: %s", dir, message),
                      left_s < 0 && doctor_is_managed(dir) ? doctor_expiry_remedy(dir)
                                                           : doctor_renewal_remedy(dir, name));
    else if (tls_expiry_at(validity, now_s) == TLS_EXPIRY_SOON)
        doctor_report(d, "certificate-ends",
                      xasprintf("%s/tls.crt expires in %s", dir,
                                text_of_duration((uint64_t)left_s * 1000, left)),
                      doctor_renewal_remedy(dir, name));
    free(message);
    return good;
}

/* Return instructions for replacing the CA or CRL in `dir`.  The caller frees them. */
static char *replacement(const char *dir, enum tls_part part, bool expired)
{
    if (part == TLS_PART_CRL)
        return xasprintf("issue a new CRL from the CA, and copy it to %s/ca.crl and to the other "
                         "hosts that have one." ADVICE_TEXT
                         "Revocations with 'holdfast cert revoke' need no CRL and never expire",
                         dir);
    if (doctor_is_managed(dir) && expired) /* A rotation needs working connections. */
        return xstrdup("follow 'Recovering from an expired CA' in holdfast-policy(5)");
    if (doctor_is_managed(dir))
        return xstrdup("rotate the CA: run this on a node, and follow its instructions:" ADVICE_RUN
                       "holdfast cert rotate" ADVICE_TEXT
                       "see docs/operations/security.md#rotate-the-ca");
    return xasprintf("add a renewed or new CA to ca.crt on every host, then install a certificate "
                     "chain from that CA in %s",
                     dir);
}

/* Report a CA or CRL that has expired or expires soon.  Return: true unless it has expired. */
static bool
check_part(struct doctor *d, const char *dir, const struct tls_context *context, enum tls_part part)
{
    int64_t now_s = (int64_t)(clock_wall_ns(clock_system()) / NS_PER_S);
    struct tls_validity validity = tls_context_periods(context)[part];
    enum tls_expiry expiry = tls_expiry_at(validity, now_s);
    const char *type = part == TLS_PART_CA ? "ca-expiry" : "crl-expiry";
    char left[32];
    if (expiry == TLS_EXPIRY_PAST)
        doctor_report(d, type, xasprintf("The %s in %s has expired", tls_parts[part].noun, dir),
                      replacement(dir, part, true));
    else if (expiry == TLS_EXPIRY_SOON)
        doctor_report(
            d, type,
            xasprintf("The %s in %s expires in %s", tls_parts[part].noun, dir,
                      text_of_duration((uint64_t)(validity.expires_s - now_s) * 1000, left)),
            replacement(dir, part, false));
    return expiry != TLS_EXPIRY_PAST;
}

static void check_identity(struct doctor *d, const char *dir, const char *who, const char *name)
{
    size_t n = strlen(name);
    if (strncmp(who, name, n) == 0 && (who[n] == '\0' || who[n] == '/'))
        return;
    doctor_report(d, "certificate-identity",
                  xasprintf("%s/tls.crt is for %s, and must be for %s", dir, who, name),
                  doctor_renewal_remedy(dir, strchr(name, '/') != NULL ? name : "mount/HOST"));
}

static bool check_certificate(struct doctor *d, const char *dir, const char *name)
{
    struct tls_context *context = NULL;
    char *message = NULL, uri[IDENTITY_URI_BYTES_MAX + 1];
    int rv = tls_context_load(dir, &context, &message);
    if (rv != -EACCES || geteuid() == 0)
        doctor_checked(d, xasprintf("the certificates in %s", dir));
    if (rv < 0 && (rv != -EACCES || geteuid() == 0)) /* Only root can diagnose an unreadable key. */
        doctor_report(d, "certificate", xasprintf("Cannot load the certificates: %s", message),
                      strstr(message, "/ca.crl") != NULL ? replacement(dir, TLS_PART_CRL, true)
                      : name == NULL ? xasprintf("put ca.crt, tls.crt and tls.key in %s", dir)
                                     : doctor_renewal_remedy(
                                           dir, strchr(name, '/') != NULL ? name : "mount/HOST"));
    free(message);
    if (rv < 0)
        return false;
    const char *who = strchr(identity_format(tls_context_identity(context), uri), ':') + 1;
    if (name != NULL)
        check_identity(d, dir, who, name);
    bool good = check_times(d, dir, context, who);
    good &= check_part(d, dir, context, TLS_PART_CA);
    good &= check_part(d, dir, context, TLS_PART_CRL);
    char *why = good ? try_handshake(context) : NULL;
    if (why != NULL)
        doctor_report(d, "certificate-refused",
                      xasprintf("Peers will reject %s/tls.crt, because it fails verification "
                                "against the ca.crt and ca.crl in the same directory: %s",
                                dir, why),
                      xstrdup("copy a complete, matching set of certificate files there, and a new "
                              "ca.crl if it has expired"));
    good = good && why == NULL;
    free(why);
    tls_context_unref(context);
    return good;
}

bool doctor_certificate(struct doctor *d, const char *dir, const char *name)
{
    const json_t *known = json_object_get(d->certificates, dir);
    bool good =
        name == NULL && known != NULL ? json_is_true(known) : check_certificate(d, dir, name);
    json_set_bool(d->certificates, dir, good);
    return good;
}

static void
check_tls_files(struct doctor *d, const struct doctor_node *node, const struct passwd *user)
{
    static const char *const files[] = {"ca.crt", "tls.crt", "tls.key", "ca.crl"};
    for (unsigned i = 0; i < sizeof files / sizeof files[0]; i++) {
        char *path = xasprintf("%s/%s", node->tls, files[i]);
        bool closed = access_as(user, path, R_OK) == EACCES;
        if (closed)
            doctor_report(d, "certificate-closed",
                          xasprintf("%s cannot be read by the user %s, which runs the node", path,
                                    user != NULL ? user->pw_name : "of this command"),
                          access_remedy(user, path, node->tls));
        free(path);
        if (closed)
            return; /* Report only the first unreadable file. */
    }
}

/* ---- Policy ---------------------------------------------------------------------------------- */

/* Check the policy file.  A running node ignores an invalid file, but then fails to restart. */
static void
check_policy(struct doctor *d, const struct doctor_node *node, const struct passwd *user)
{
    struct policy *policy = NULL;
    char *message = NULL;
    bool closed = access_as(user, node->policy, R_OK) == EACCES;
    int rv = closed ? 0 : policy_load(node->policy, &policy, &message);
    doctor_checked(d, xasprintf("the policy %s", node->policy));
    if (closed)
        doctor_report(d, "policy-closed",
                      xasprintf("The policy %s cannot be read by the user %s, which runs the node",
                                node->policy, user != NULL ? user->pw_name : "of this command"),
                      access_remedy(user, node->policy, NULL));
    else if (rv < 0)
        doctor_report(
            d, "policy",
            xasprintf("The node cannot start with the policy %s: %s", node->policy, message),
            node->is_service
                ? doctor_remedy("correct the policy file, and run", advice_reload(SERVICE_NODE))
                : xstrdup("correct the policy file, then send SIGHUP to the node or start it"));
    free(message);
    policy_free(policy);
}

/* ---- Data directory -------------------------------------------------------------------------- */

/* Return `path` or its nearest existing ancestor, in which the node would create the missing
 * directories.  The caller frees the result. */
static char *existing(const char *path)
{
    char *at = xstrdup(path), *slash;
    struct stat st;
    while (stat(at, &st) < 0 && errno == ENOENT && (slash = strrchr(at, '/')) != NULL)
        slash[slash == at] = '\0';
    return at;
}

static void check_room(struct doctor *d, const char *data)
{
    char *there = existing(data), *word = advice_quote(there);
    struct statvfs v;
    if (statvfs(there, &v) == 0 &&
        health_disk_is_low((uint64_t)v.f_bavail * v.f_frsize, (uint64_t)v.f_blocks * v.f_frsize))
        doctor_report(d, "disk",
                      xasprintf("Little room is left for the node's data in %s: %" PRIu64 " MB",
                                there, (uint64_t)v.f_bavail * v.f_frsize / 1000000),
                      xasprintf("free up disk space; to find the largest directories:" ADVICE_RUN
                                "du -xk %s | sort -n | tail",
                                word));
    free(word);
    free(there);
}

static void check_data(struct doctor *d, const struct doctor_node *node, const struct passwd *user)
{
    struct stat st;
    if (stat(node->data, &st) < 0 && errno == EACCES)
        return; /* This user cannot inspect the directory. */
    doctor_checked(d, xasprintf("the data directory %s", node->data));
    check_room(d, node->data);
    if (stat(node->data, &st) < 0)
        return; /* The node creates the directory when it first starts. */
    if (!S_ISDIR(st.st_mode))
        doctor_report(d, "data",
                      xasprintf("The node's data directory %s is not a directory", node->data),
                      xstrdup("choose another data directory with --data"));
    else if (access_as(user, node->data, R_OK | W_OK | X_OK) != 0)
        doctor_report(
            d, "data-owner",
            xasprintf("The node's data directory %s is not writable by %s (the node's user)",
                      node->data, user != NULL ? user->pw_name : "you"),
            access_remedy(user, node->data, node->data));
}

bool doctor_data_is_empty(const struct doctor_node *node)
{
    DIR *dir = node->data != NULL ? opendir(node->data) : NULL;
    unsigned n = 0;
    if (dir == NULL)
        return node->data != NULL && errno == ENOENT;
    while (readdir(dir) != NULL)
        n++;
    (void)closedir(dir);
    return n <= 2; /* "." and "..". */
}

static void check_files(struct doctor *d, struct doctor_node *node, const struct passwd *user)
{
    char *name = xasprintf("node/%" PRIu64, node->id);
    if (node->tls != NULL && node->is_service && user == NULL)
        doctor_report(
            d, "user",
            xasprintf("The user %s does not exist, but is needed to run the node and read %s",
                      SERVICE_USER, node->tls),
            doctor_remedy("create the user, and run doctor again", advice_add_user(SERVICE_USER)));
    else if (node->tls != NULL)
        check_tls_files(d, node, user);
    if (node->tls != NULL)
        node->tls_works = doctor_certificate(d, node->tls, name);
    if (node->policy != NULL)
        check_policy(d, node, user);
    if (node->data != NULL)
        check_data(d, node, user);
    free(name);
}

void doctor_host(struct doctor *d, struct doctor_node *node)
{
    const struct passwd *user = node->is_service ? getpwnam(SERVICE_USER) : getpwuid(geteuid());
    /* Only root can test what another user may read or write. */
    bool can_test_access = user == NULL || geteuid() == 0 || geteuid() == user->pw_uid;
    if (!can_test_access)
        doctor_skipped(
            d,
            xstrdup(
                "Skipped the checks of the node's certificates, policy and data: they need root"));
    else
        check_files(d, node, user);
}

/* Renders the model of `holdfast top` as terminal lines or as a plain table. */
#include "tools/cli/core/cli.h"
#include "tools/cli/term/text_width.h"
#include "tools/cli/top/view.h"

#include <stdio.h>

#define BOLD     "\x1b[1m"
#define REVERSED "\x1b[7m"
#define PLAIN    "\x1b[m"

#define PARTIES_MAX 3u /* Holders, and waiters, shown per lock when several locks are listed. */
/* The NOTE column is shown only if at least this many terminal columns remain for the lock and
 * owner names.  It then takes a third of them. */
#define NOTED_MIN 40u
/* An owner that the client chose is followed by the holder if the WHO column is this wide. */
#define OWNER_AND_HOLDER_MIN 40u
/* A long lock name can narrow the WHO and NOTE columns to these widths. */
#define WHO_MIN          16u
#define NOTE_MIN         10u
#define USERS_HEIGHT_MIN 12u /* A lower terminal has no room for the top users. */

/* ---- Rows ------------------------------------------------------------------------------------ */

enum top_column {
    COLUMN_LOCK,
    COLUMN_TAKEN,
    COLUMN_STATE,
    COLUMN_FOR,
    COLUMN_LEFT,
    COLUMN_WHO,
    COLUMN_NOTE,
    COLUMNS
};
static const char *const headings[COLUMNS] = {"LOCK", "TAKEN", "STATE", "FOR",
                                              "LEFT", "WHO",   "NOTE"};

struct top_row {
    const struct top_lock *lock;
    char texts[COLUMN_WHO][32]; /* Formatted cells; COLUMN_LOCK is unused. */
    struct bytes who, note;
    const struct top_party *party; /* NULL for a free lock and for "and N more". */
    bool waits;
};

void top_write_span(uint64_t ms, char out[32])
{
    if (ms < 10000)
        (void)snprintf(out, 32, "%us", (unsigned)(ms / 1000));
    else
        (void)text_of_duration(ms, out);
}

static void fill_party(struct top_row *r,
                       const struct top_party *p,
                       const struct top_frame_info *info,
                       bool waits)
{
    uint64_t now = info->now_ms, wall = info->wall_ms;
    r->who = bytes_of(p->owner, p->size);
    r->party = p;
    r->note = bytes_of(p->note, p->note_size);
    r->waits = waits;
    (void)snprintf(r->texts[COLUMN_STATE], 32, "%s",
                   waits ? "waits" : lock_hold_mode_name(p->mode, p->limit));
    top_write_span(wall > p->since_wall_ms ? wall - p->since_wall_ms : 0, r->texts[COLUMN_FOR]);
    if (waits)
        return;
    if (p->ends_ms == 0)
        (void)snprintf(r->texts[COLUMN_LEFT], 32, "session");
    else /* Round the remaining time up. */
        top_write_span(p->ends_ms > now ? p->ends_ms - now + 999 : 0, r->texts[COLUMN_LEFT]);
}

typedef bool (*top_row_fn)(void *arg, const struct top_row *row);

static bool visit_more(const struct top_lock *l, bool waits, size_t n, top_row_fn visit, void *arg)
{
    struct top_row r = {.lock = l, .waits = waits};
    char more[48];
    (void)snprintf(more, sizeof more, "and %zu more", n);
    r.who = bytes_str(more);
    (void)snprintf(r.texts[COLUMN_STATE], 32, "%s", waits ? "wait" : "hold it");
    return visit(arg, &r);
}

/* Visit the rows for up to `max` holders or waiters.  Return: false if the visitor stopped. */
static bool visit_parties(const struct top_lock *l,
                          const struct top_frame_info *info,
                          bool waits,
                          size_t max,
                          top_row_fn visit,
                          void *arg)
{
    const struct top_parties *list = waits ? &l->waiters : &l->holds;
    size_t known = waits ? l->n_waiters : l->n_holds, done = 0;
    size_t n = known + (waits ? l->more_waiters : l->more_holds);
    const struct top_party *p;
    TAILQ_FOREACH(p, list, link) {
        struct top_row r = {.lock = l};
        if (done == max && n > max + 1) /* Show the entry itself instead of "and 1 more". */
            return visit_more(l, waits, n - max, visit, arg);
        fill_party(&r, p, info, waits);
        if (!waits && done == 0)
            (void)snprintf(r.texts[COLUMN_TAKEN], 32, "%5u", l->n_taken);
        if (!visit(arg, &r))
            return false;
        done++;
    }
    return n == known || visit_more(l, waits, n - known, visit, arg);
}

static bool visit_lock(const struct top_lock *l,
                       const struct top_frame_info *info,
                       size_t max,
                       top_row_fn visit,
                       void *arg)
{
    if (l->n_holds == 0) {
        struct top_row r = {.lock = l};
        (void)snprintf(r.texts[COLUMN_TAKEN], 32, "%5u", l->n_taken);
        (void)snprintf(r.texts[COLUMN_STATE], 32, "%s", l->n_waiters > 0 ? "blocked" : "free");
        if (!visit(arg, &r))
            return false;
    }
    return visit_parties(l, info, false, max, visit, arg) &&
           visit_parties(l, info, true, max, visit, arg);
}

/* ---- Frames ---------------------------------------------------------------------------------- */

struct top_frame {
    struct top_view *view;
    size_t widths[COLUMNS]; /* 0 = the column is hidden. */
    struct buf *lines;
    size_t n;    /* Lines drawn. */
    size_t max;  /* Lines available. */
    size_t skip; /* Rows scrolled off the top. */
};

/* Choose the column widths, hiding the least useful columns until the names fit. */
static void fit_columns(struct top_frame *p, size_t width)
{
    static const enum top_column first_to_go[] = {COLUMN_TAKEN, COLUMN_FOR, COLUMN_STATE,
                                                  COLUMN_LEFT};
    static const size_t widths[COLUMNS] = {0, 5, 9, 7, 7, 0, 0};
    size_t taken = 1; /* One space separates the lock and owner columns. */
    memcpy(p->widths, widths, sizeof widths);
    for (unsigned i = 0; i < COLUMNS; i++)
        taken += widths[i] > 0 ? widths[i] + 1 : 0;
    for (unsigned i = 0; i < 4 && width < taken + 32; i++) {
        taken -= widths[first_to_go[i]] + 1;
        p->widths[first_to_go[i]] = 0;
    }
    size_t names = width > taken ? width - taken : 0;
    if (p->view->noted && names >= NOTED_MIN) {
        p->widths[COLUMN_NOTE] = --names / 3;
        names -= p->widths[COLUMN_NOTE];
    }
    p->widths[COLUMN_WHO] = names / 2;
    p->widths[COLUMN_LOCK] = names - names / 2;
}

static void
add_cell(const struct top_frame *p, struct buf *out, enum top_column c, struct bytes text)
{
    static const enum text_width_cut cuts[COLUMNS] = {[COLUMN_LOCK] = TEXT_CUT_BEGINNING,
                                                      [COLUMN_WHO] = TEXT_CUT_BEFORE_LAST_WORD};
    if (p->widths[c] == 0)
        return;
    if (out->size > 0 && c != COLUMN_LOCK)
        buf_add(out, " ", 1);
    text_width_fit(out, text, p->widths[c], cuts[c]);
}

static void add_who(const struct top_frame *p, struct buf *out, const struct top_row *row)
{
    const struct top_party *party = row->party;
    if (party == NULL || party->holder == NULL ||
        (party->chose_owner && p->widths[COLUMN_WHO] < OWNER_AND_HOLDER_MIN)) {
        add_cell(p, out, COLUMN_WHO, row->who);
        return;
    }
    struct buf text = BUF_INIT;
    if (party->chose_owner) {
        buf_add(&text, party->owner, party->size);
        buf_printf(&text, ", ");
    }
    buf_printf(&text, "%s", party->holder);
    add_cell(p, out, COLUMN_WHO, buf_bytes(&text));
    buf_deinit(&text);
}

static bool draw_row(void *arg, const struct top_row *row)
{
    struct top_frame *p = arg;
    if (p->skip > 0) {
        p->skip--;
        return true;
    }
    if (p->n == p->max)
        return false;
    struct buf *out = &p->lines[p->n++];
    if (row->waits)
        buf_printf(out, BOLD);
    add_cell(p, out, COLUMN_LOCK, bytes_of(row->lock->path, row->lock->size));
    for (enum top_column c = COLUMN_TAKEN; c < COLUMN_WHO; c++)
        add_cell(p, out, c, bytes_str(row->texts[c]));
    add_who(p, out, row);
    add_cell(p, out, COLUMN_NOTE, row->note);
    p->view->noted |= row->note.size > 0;
    if (row->waits)
        buf_printf(out, PLAIN);
    return true;
}

[[gnu::format(printf, 4, 5)]] static void
draw_text(struct buf *out, size_t width, const char *attribute, const char *format, ...)
{
    struct buf text = BUF_INIT;
    va_list args;
    va_start(args, format);
    buf_vprintf(&text, format, args);
    va_end(args);
    buf_printf(out, "%s", attribute);
    text_width_fit(out, buf_bytes(&text), width, TEXT_CUT_END);
    if (attribute[0] != '\0')
        buf_printf(out, PLAIN);
    buf_deinit(&text);
}

static void draw_nothing(const struct top_view *v, struct top_frame *p, size_t width)
{
    if (p->n == p->max)
        return;
    if (v->search[0] != '\0')
        draw_text(&p->lines[p->n++], width, "", "No lock, owner or note matches '%s'.", v->search);
    else
        draw_text(&p->lines[p->n++], width, "", "No locks are held.");
}

static void draw_locks(struct top_view *v, struct top_frame *p, const struct top_frame_info *info)
{
    bool alone = v->n == 1;
    size_t rows = alone ? v->order[0]->n_holds + v->order[0]->n_waiters : v->n;
    if (v->first >= rows)
        v->first = rows > 0 ? rows - 1 : 0;
    if (v->n == 0)
        return;
    p->skip = alone ? v->first : 0;
    size_t i = alone ? 0 : v->first, from = i;
    while (i < v->n && visit_lock(v->order[i], info, alone ? SIZE_MAX : PARTIES_MAX, draw_row, p))
        i++;
    v->n_seen = alone ? p->max : i - from;
}

static void draw_help(struct top_frame *p, size_t width)
{
    static const char *const texts[] = {
        "TAKEN  how often the lock was taken in the last minute",
        "FOR    how long it has been held or waited for",
        "LEFT   time until the lease expires; 'session': held until the session ends",
        "",
        "t w          sort by: most often taken, most waiters",
        "n f l        sort by: name, longest held, first to expire",
        "/            filter by lock name, holder, owner or note; Esc clears the filter",
        "Up Down PgUp PgDn Home End    scroll (also j, k, Space)",
        "Ctrl-L       redraw the screen",
        "q            quit",
    };
    for (unsigned i = 0; i < sizeof texts / sizeof texts[0] && p->n < p->max; i++)
        draw_text(&p->lines[p->n++], width, "", "%s", texts[i]);
}

static const char *sort_name(enum top_sort sort)
{
    static const char *const names[] = {
        [TOP_BY_TAKEN] = "most often taken", [TOP_BY_WAITERS] = "most waiters",
        [TOP_BY_NAME] = "by name",           [TOP_BY_AGE] = "longest held",
        [TOP_BY_LEFT] = "first to expire",
    };
    return names[sort];
}

static void draw_foot(const struct top_view *v, struct buf *out, size_t width)
{
    if (v->searching)
        draw_text(out, width, "", "Search: %s_", v->search);
    else if (v->helping)
        draw_text(out, width, REVERSED, "press any key to return");
    else if (v->search[0] != '\0')
        draw_text(out, width, REVERSED, "%zu matching '%s'   Esc all   q quit   h help", v->n,
                  v->search);
    else
        draw_text(out, width, REVERSED, "%s   q quit   h help   / search", sort_name(v->sort));
}

static void draw_counts(struct buf *out,
                        size_t width,
                        const struct top_model *b,
                        const struct top_frame_info *info)
{
    char span[32];
    struct buf text = BUF_INIT;
    if (b->prefix.size > 0)
        buf_printf(&text, "%.*s*   ", (int)b->prefix.size, (const char *)b->prefix.data);
    top_write_span(info->counted_ms > 1000 ? info->counted_ms : 1000, span);
    if (info->why[0] != '\0')
        buf_printf(&text, "%s", info->why);
    else if (info->reading)
        buf_printf(&text, "reading the locks: %llu so far", (unsigned long long)b->n_held);
    else
        buf_printf(&text, "held: %llu   waiting: %llu   taken in the last %s: %llu",
                   (unsigned long long)b->n_held, (unsigned long long)b->n_waiting,
                   info->counted_ms < 60000 ? span : "minute", (unsigned long long)b->n_taken);
    draw_text(out, width, "", "%.*s", (int)text.size, (const char *)text.data);
    buf_deinit(&text);
}

/* Widen the LOCK column toward the longest name on the screen, at the expense of other columns. */
static void widen_lock_column(struct top_frame *p, size_t height)
{
    const struct top_view *v = p->view;
    size_t *widths = p->widths, longest = 0, first = v->first < v->n ? v->first : 0;
    for (size_t i = first; i < v->n && i < first + height; i++) {
        size_t n = text_width(bytes_of(v->order[i]->path, v->order[i]->size));
        longest = n > longest ? n : longest;
    }
    for (; widths[COLUMN_LOCK] < longest; widths[COLUMN_LOCK]++) {
        if (widths[COLUMN_NOTE] > NOTE_MIN)
            widths[COLUMN_NOTE]--;
        else if (widths[COLUMN_WHO] > WHO_MIN)
            widths[COLUMN_WHO]--;
        else
            break;
    }
}

static void draw_users(struct top_frame *p, size_t width, const struct top_users *users)
{
    for (enum user_measure m = 0; users != NULL && m < USER_MEASURES; m++) {
        struct buf line = BUF_INIT;
        top_users_line(users, m, &line);
        if (line.size > 0)
            draw_text(&p->lines[p->n++], width, "", "%.*s", (int)line.size,
                      (const char *)line.data);
        buf_deinit(&line);
    }
}

void top_view_draw(struct top_view *v,
                   const struct top_model *b,
                   const struct top_frame_info *info,
                   size_t width,
                   size_t height,
                   struct buf *lines)
{
    struct top_frame p = {.view = v, .lines = lines};
    for (size_t i = 0; i < height; i++)
        lines[i].size = 0;
    fit_columns(&p, width);
    widen_lock_column(&p, height);
    if (height > 0)
        draw_text(&lines[p.n++], width, info->alarm ? REVERSED : "", "%s", info->health);
    if (height > 4)
        draw_counts(&lines[p.n++], width, b, info);
    if (height >= USERS_HEIGHT_MIN && !v->helping)
        draw_users(&p, width, info->users);
    if (height > 3) {
        struct buf *out = &lines[p.n++], heading = BUF_INIT;
        for (enum top_column c = 0; c < COLUMNS; c++)
            add_cell(&p, &heading, c, bytes_str(headings[c]));
        buf_printf(out, REVERSED "%.*s" PLAIN, (int)heading.size, (const char *)heading.data);
        buf_deinit(&heading);
    }
    p.max = height > 2 ? height - 1 : height;
    if (v->helping)
        draw_help(&p, width);
    else if (v->n == 0 && !info->reading)
        draw_nothing(v, &p, width);
    else
        draw_locks(v, &p, info);
    if (height > 2)
        draw_foot(v, &lines[height - 1], width);
}

/* ---- Plain text ------------------------------------------------------------------------------ */

/* Add a row to the plain table.  The TAKEN column (grants in the last minute) is omitted, because a
 * single snapshot has counted none. */
static bool print_row(void *arg, const struct top_row *row)
{
    struct table *t = arg;
    table_add(t, bytes_of(row->lock->path, row->lock->size));
    for (enum top_column c = COLUMN_STATE; c < COLUMN_WHO; c++)
        table_add(t, bytes_str(row->texts[c]));
    /* As in `ls`, a script gets the owner string.  A person cannot read a generated one. */
    bool shows_holder = stdout_width() > 0 && row->party != NULL && row->party->holder != NULL &&
                        !row->party->chose_owner;
    table_add(t, shows_holder ? bytes_str(row->party->holder) : row->who);
    table_add(t, row->note);
    return true;
}

/* Continue the line of the counters, because scripts skip a fixed number of lines to the table. */
static void print_users(const struct top_users *users)
{
    for (enum user_measure m = 0; users != NULL && m < USER_MEASURES; m++) {
        struct buf line = BUF_INIT;
        top_users_line(users, m, &line);
        if (line.size > 0)
            (void)printf("   %.*s", (int)line.size, (const char *)line.data);
        buf_deinit(&line);
    }
}

void top_view_print(const struct top_view *v,
                    const struct top_model *b,
                    const struct top_frame_info *info)
{
    static const char *const columns[] = {"LOCK", "STATE", "FOR", "LEFT", "WHO", "NOTE"};
    static const struct table_fit fits[] = {{.min_width = 16, .cut = TEXT_CUT_BEGINNING},
                                            {0},
                                            {.drop_order = 3},
                                            {.drop_order = 2},
                                            {.min_width = 24, .cut = TEXT_CUT_BEFORE_LAST_WORD},
                                            {.min_width = NOTE_MIN, .drop_order = 1}};
    struct table t;
    (void)printf("%s\nheld: %llu   waiting: %llu", info->health, (unsigned long long)b->n_held,
                 (unsigned long long)b->n_waiting);
    print_users(info->users);
    (void)printf("\n\n");
    table_init(&t, 6, columns);
    for (size_t i = 0; i < v->n; i++)
        (void)visit_lock(v->order[i], info, SIZE_MAX, print_row, &t);
    table_print_fitted(&t, fits);
    table_deinit(&t);
}

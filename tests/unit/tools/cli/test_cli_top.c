/* Tests the model, rendering and key handling of `holdfast top`. */

#include "raftstore/base/protocol.h"
#include "raftstore/wire/pack.h"
#include "tests/unit/support/test.h"
#include "tools/cli/term/keys.h"
#include "tools/cli/term/text_width.h"
#include "tools/cli/top/model.h"
#include "tools/cli/top/view.h"

#include <stdio.h>
#include <stdlib.h>

#define NOW_MS  UINT64_C(1000000)
#define WALL_MS UINT64_C(1800000000000)

/* ---- Keys ------------------------------------------------------------------------------- */

TEST(key_presses_are_decoded)
{
    static const struct {
        const char *bytes;
        size_t size;
        enum key_code code;
    } table[] = {
        {"q", 1, KEY_TEXT},          {"\x1b[A", 3, KEY_UP},          {"\x1bOB", 3, KEY_DOWN},
        {"\x1b[5~", 4, KEY_PAGE_UP}, {"\x1b[6~x", 4, KEY_PAGE_DOWN}, {"\x1b[H", 3, KEY_HOME},
        {"\x1b[4~", 4, KEY_END},     {"\x1b", 1, KEY_ESCAPE},        {"\r", 1, KEY_ENTER},
        {"\x7f", 1, KEY_BACKSPACE},  {"\x0c", 1, KEY_REDRAW},        {"\x15", 1, KEY_CLEAR},
        {"\xc3\xa9", 2, KEY_TEXT},   {"\x1b[1;5C", 6, KEY_OTHER},    {"\xff", 1, KEY_OTHER},
        {"\x1b[", 0, KEY_OTHER},     {"\x1bO", 0, KEY_OTHER},        {"\xe9\x83", 0, KEY_OTHER},
        {"\xe9x", 1, KEY_OTHER},
    };
    for (size_t i = 0; i < sizeof table / sizeof table[0]; i++) {
        struct key key;
        size_t n = key_read((const uint8_t *)table[i].bytes, strlen(table[i].bytes), &key);
        if (n != table[i].size || (n > 0 && key.code != table[i].code))
            fail_msg("row %zu: %zu bytes, key %d", i, n, key.code);
    }
}

/* ---- The model -------------------------------------------------------------------------- */

static Hf__Event event(uint32_t type, const char *path, const char *owner, uint64_t token)
{
    Hf__Event e = HF__EVENT__INIT;
    e.type = type;
    e.path = pack_binary(bytes_str(path));
    e.owner = pack_binary(bytes_str(owner));
    e.token = token;
    e.mode = LOCK_EXCLUSIVE;
    e.wall_ms = WALL_MS;
    e.stamp_ns = 5;
    e.deadline_ns = 5 + UINT64_C(30000000000);
    return e;
}

static void
happen(struct top_model *b, uint32_t type, const char *path, const char *owner, uint64_t token)
{
    Hf__Event e = event(type, path, owner, token);
    top_model_apply_event(b, &e, NOW_MS, false);
}

/* A waiter's session id is the first letter of its name. */
static void
wait_for(struct top_model *b, uint32_t type, const char *path, const char *owner, uint64_t token)
{
    Hf__Event e = event(type, path, owner, token);
    e.session_id = (uint64_t)owner[0];
    e.seq = 1;
    e.waited = type != LOCK_EFFECT_QUEUED;
    top_model_apply_event(b, &e, NOW_MS, false);
}

/* The format is "job: a b | c" for holders a and b and waiter c, or "" for no locks. */
static void assert_board(struct top_model *b, const char *wanted)
{
    struct buf out = BUF_INIT;
    top_model_refresh(b, NOW_MS);
    for (size_t i = 0; i < b->n_by_name; i++) {
        const struct top_lock *l = b->by_name[i];
        const struct top_party *p;
        buf_printf(&out, "%s%s:", i > 0 ? "; " : "", l->path);
        TAILQ_FOREACH(p, &l->holds, link)
            buf_printf(&out, " %s", p->owner);
        if (l->n_waiters > 0)
            buf_printf(&out, " |");
        TAILQ_FOREACH(p, &l->waiters, link)
            buf_printf(&out, " %s", p->owner);
    }
    buf_add(&out, "", 1);
    assert_string_equal((const char *)out.data, wanted);
    buf_deinit(&out);
}

TEST(events_update_the_model)
{
    struct top_model b;
    top_model_init(&b, bytes_str(""));
    happen(&b, LOCK_EFFECT_GRANTED, "job", "a", 1);
    wait_for(&b, LOCK_EFFECT_QUEUED, "job", "b", 0);
    wait_for(&b, LOCK_EFFECT_QUEUED, "job", "c", 0);
    happen(&b, LOCK_EFFECT_GRANTED, "another", "x", 2);
    assert_board(&b, "another: x; job: a | b c");
    assert_int_equal(b.n_held, 2);
    assert_int_equal(b.n_waiting, 2);
    happen(&b, LOCK_EFFECT_ENDED, "job", "a", 1);
    wait_for(&b, LOCK_EFFECT_GRANTED, "job", "b", 3);
    assert_board(&b, "another: x; job: b | c");
    wait_for(&b, LOCK_EFFECT_REFUSED, "job", "c", 0);
    assert_board(&b, "another: x; job: b");
    Hf__Event moved = event(LOCK_EFFECT_RENAMED, "job", "b", 3);
    moved.path2 = pack_binary(bytes_str("work"));
    top_model_apply_event(&b, &moved, NOW_MS, false);
    /* "job" stays listed because it was acquired in the last minute. */
    assert_board(&b, "another: x; job:; work: b");
    assert_int_equal(b.n_taken, 3);
    happen(&b, LOCK_EFFECT_SESSION_ENDED, "", "", 0);
    top_model_refresh(&b, NOW_MS + 61000);
    assert_int_equal(b.n_by_name, 2); /* The minute has passed. */
    assert_int_equal(b.n_taken, 0);
    top_model_deinit(&b);
}

TEST(removed_files_are_not_shown)
{
    struct top_model b;
    top_model_init(&b, bytes_str(""));
    happen(&b, LOCK_EFFECT_GRANTED, "job", "a", 1);
    Hf__Event moved = event(LOCK_EFFECT_RENAMED, "job", "a", 1);
    moved.path2 = pack_binary(bytes_str("/removed/7"));
    top_model_apply_event(&b, &moved, NOW_MS, false);
    happen(&b, LOCK_EFFECT_GRANTED, "/removed/7", "b", 2);
    assert_board(&b, "job:");
    top_model_deinit(&b);
}

TEST(a_rename_with_waiters_needs_a_query)
{
    struct top_model b;
    top_model_init(&b, bytes_str(""));
    happen(&b, LOCK_EFFECT_GRANTED, "job", "a", 1);
    wait_for(&b, LOCK_EFFECT_QUEUED, "job", "b", 0);
    Hf__Event moved = event(LOCK_EFFECT_RENAMED, "job", "a", 1);
    moved.path2 = pack_binary(bytes_str("work"));
    top_model_apply_event(&b, &moved, NOW_MS, false);
    assert_board(&b, "job: | b; work: a");
    assert_true(b.by_name[0]->is_stale);
    assert_true(b.by_name[1]->is_stale);
    top_model_deinit(&b);
}

TEST(only_the_prefix_is_shown)
{
    struct top_model b;
    top_model_init(&b, bytes_str("team/"));
    happen(&b, LOCK_EFFECT_GRANTED, "team/a", "x", 1);
    Hf__Event moved = event(LOCK_EFFECT_RENAMED, "team/a", "x", 1);
    moved.path2 = pack_binary(bytes_str("elsewhere"));
    top_model_apply_event(&b, &moved, NOW_MS, false);
    assert_board(&b, "team/a:");
    moved.path = moved.path2;
    moved.path2 = pack_binary(bytes_str("team/b"));
    top_model_apply_event(&b, &moved, NOW_MS, false);
    assert_board(&b, "team/a:; team/b: x");
    top_model_deinit(&b);
}

static void list_noted(
    struct top_model *b, const char *path, const char *owner, uint64_t token, const char *note)
{
    Hf__Node node = HF__NODE__INIT;
    Hf__Hold hold = HF__HOLD__INIT, *holds[] = {&hold};
    node.path = pack_binary(bytes_str(path));
    hold.owner = pack_binary(bytes_str(owner));
    hold.token = token;
    hold.mode = LOCK_EXCLUSIVE;
    hold.since_wall_ms = WALL_MS;
    hold.note = pack_binary(bytes_str(note));
    node.holds = holds;
    node.n_holds = node.holds_total = owner[0] != '\0' ? 1 : 0;
    top_model_set_node(b, &node, NOW_MS);
}

static void list_lock(struct top_model *b, const char *path, const char *owner, uint64_t token)
{
    list_noted(b, path, owner, token, "");
}

/* Events that arrive while a list request is in flight are applied again on top of the list. */
TEST(stale_list_does_not_undo_events)
{
    struct top_model b;
    top_model_init(&b, bytes_str(""));
    Hf__Event ended = event(LOCK_EFFECT_ENDED, "job", "a", 1);
    Hf__Event granted = event(LOCK_EFFECT_GRANTED, "job", "b", 2);
    top_model_list_begin(&b);
    top_model_apply_event(&b, &ended, NOW_MS, false);
    top_model_apply_event(&b, &granted, NOW_MS, false);
    list_lock(&b, "job", "a", 1);
    assert_board(&b, "job: a");
    top_model_apply_event(&b, &ended, NOW_MS, true);
    top_model_apply_event(&b, &granted, NOW_MS, true);
    top_model_list_end(&b);
    assert_board(&b, "job: b");
    assert_int_equal(b.n_taken, 1); /* Once. */
    /* The list can also be newer than a delayed event. */
    list_lock(&b, "job", "c", 3);
    top_model_apply_event(&b, &granted, NOW_MS, false);
    happen(&b, LOCK_EFFECT_ENDED, "job", "b", 2);
    happen(&b, LOCK_EFFECT_GRANTED, "job", "c", 3);
    assert_board(&b, "job: c");
    top_model_deinit(&b);
}

/* A lock is removed if neither the list nor a later event mentions it. */
TEST(list_after_a_gap_removes_missing_locks)
{
    struct top_model b;
    top_model_init(&b, bytes_str(""));
    list_lock(&b, "kept", "a", 1);
    list_lock(&b, "gone", "b", 2);
    top_model_list_begin(&b);
    list_lock(&b, "kept", "a", 1);
    happen(&b, LOCK_EFFECT_GRANTED, "fresh", "c", 3);
    top_model_list_end(&b);
    assert_board(&b, "fresh: c; kept: a");
    top_model_deinit(&b);
}

TEST(ambiguous_events_trigger_a_query)
{
    struct top_model b;
    top_model_init(&b, bytes_str(""));
    happen(&b, LOCK_EFFECT_GRANTED, "file", "a", 1);
    assert_true(TAILQ_EMPTY(&b.stale));
    Hf__Event part = event(LOCK_EFFECT_ENDED, "file", "a", 1);
    part.start = 10;
    top_model_apply_event(&b, &part, NOW_MS, false);
    assert_string_equal(TAILQ_FIRST(&b.stale)->path, "file");
    list_lock(&b, "file", "", 0);
    assert_true(TAILQ_EMPTY(&b.stale));
    assert_board(&b, "file:");
    top_model_deinit(&b);
}

/* Events carry no notes, so notes are queried unless the holders change too quickly. */
TEST(notes_of_visible_locks_are_queried)
{
    struct top_model b;
    top_model_init(&b, bytes_str(""));
    happen(&b, LOCK_EFFECT_GRANTED, "job", "a", 1);
    struct top_lock *l = b.by_name[0];
    assert_false(top_model_want_notes(&b, l, NOW_MS + TOP_MODEL_NOTE_MS - 1));
    assert_true(top_model_want_notes(&b, l, NOW_MS + TOP_MODEL_NOTE_MS));
    assert_ptr_equal(TAILQ_FIRST(&b.stale), l);
    assert_false(top_model_want_notes(&b, l, NOW_MS + TOP_MODEL_NOTE_MS)); /* Once. */
    list_noted(&b, "job", "a", 1, "backup");
    assert_string_equal(TAILQ_FIRST(&l->holds)->note, "backup");
    assert_false(top_model_want_notes(&b, l, NOW_MS + TOP_MODEL_NOTE_MS));
    happen(&b, LOCK_EFFECT_NOTED, "job", "a", 1);
    assert_true(top_model_want_notes(&b, l, NOW_MS + TOP_MODEL_NOTE_MS));
    top_model_deinit(&b);
}

/* ---- The view --------------------------------------------------------------------------- */

#define HEIGHT_MAX 30

struct screen {
    struct top_model board;
    struct top_view view;
    struct top_frame_info news;
    struct buf lines[HEIGHT_MAX];
};

static int set_up(void **state)
{
    struct screen *s = calloc(1, sizeof *s);
    top_model_init(&s->board, bytes_str(""));
    s->news = (struct top_frame_info){.now_ms = NOW_MS + 5000,
                                      .wall_ms = WALL_MS + 5000,
                                      .counted_ms = 60000,
                                      .health = "all is well",
                                      .why = ""};
    *state = s;
    return 0;
}

static int tear_down(void **state)
{
    struct screen *s = *state;
    for (unsigned i = 0; i < HEIGHT_MAX; i++)
        buf_deinit(&s->lines[i]);
    top_view_deinit(&s->view);
    top_model_deinit(&s->board);
    free(s);
    return 0;
}

/* Check the line's width, and return it without attributes and trailing spaces. */
static void read_line(const struct buf *line, size_t width, char out[512])
{
    size_t n = 0;
    for (size_t i = 0; i < line->size; i++) {
        if (line->data[i] == 0x1b)
            while (line->data[i] != 'm')
                i++;
        else
            out[n++] = (char)line->data[i];
    }
    size_t columns = text_width(bytes_of(out, n));
    if (columns != width && n > 0)
        fail_msg("%zu columns, not %zu: '%.*s'", columns, width, (int)n, out);
    while (n > 0 && out[n - 1] == ' ')
        n--;
    out[n] = '\0';
}

static void assert_screen(struct screen *s, size_t width, size_t height, const char *const *wanted)
{
    char line[512];
    top_model_refresh(&s->board, NOW_MS);
    top_view_sort(&s->view, &s->board);
    top_view_draw(&s->view, &s->board, &s->news, width, height, s->lines);
    for (size_t i = 0; i < height; i++) {
        read_line(&s->lines[i], width, line);
        assert_string_equal(line, wanted[i]);
    }
}

static enum top_action type(struct screen *s, const char *keys)
{
    enum top_action action = TOP_NOTHING;
    for (size_t at = 0, size = strlen(keys); at < size;) {
        struct key key;
        at += key_read((const uint8_t *)keys + at, size - at, &key);
        action = top_view_key(&s->view, &key);
    }
    return action;
}

static void fill(struct screen *s)
{
    happen(&s->board, LOCK_EFFECT_GRANTED, "quiet", "a", 1);
    happen(&s->board, LOCK_EFFECT_GRANTED, "busy", "b", 2);
    happen(&s->board, LOCK_EFFECT_ENDED, "busy", "b", 2);
    happen(&s->board, LOCK_EFFECT_GRANTED, "busy", "c", 3);
    wait_for(&s->board, LOCK_EFFECT_QUEUED, "quiet", "dora", 0);
}

TEST(screen_is_rendered, set_up, tear_down)
{
    struct screen *s = *state;
    fill(s);
    assert_screen(s, 80, 8,
                  (const char *[]){
                      "all is well",
                      "held: 2   waiting: 1   taken in the last minute: 3",
                      "LOCK                     TAKEN STATE     FOR     LEFT    WHO",
                      "busy                         2 exclusive 5s      25s     c",
                      "quiet                        1 exclusive 5s      25s     a",
                      "quiet                          waits     5s              dora",
                      "",
                      "most often taken   q quit   h help   / search",
                  });
    assert_int_equal(type(s, "w"), TOP_SORT);
    assert_screen(s, 34, 5,
                  (const char *[]){
                      "all is well",
                      "held: 2   waiting: 1   taken in t…",
                      "LOCK              WHO",
                      "quiet             a",
                      "most waiters   q quit   h help   …",
                  });
    assert_screen(s, 3, 1, (const char *[]){"al…"});
}

/* The column appears with the first visible note, if the screen is wide enough. */
TEST(notes_get_a_column, set_up, tear_down)
{
    struct screen *s = *state;
    list_noted(&s->board, "job", "ann", 1, "a\x1b[2J\xe9\x83\xa8");
    char line[512];
    for (unsigned i = 0; i < 2; i++) {
        top_model_refresh(&s->board, NOW_MS);
        top_view_sort(&s->view, &s->board);
        top_view_draw(&s->view, &s->board, &s->news, 80, 8, s->lines);
        read_line(&s->lines[3], 80, line);
        assert_int_equal(strstr(line, "a\\x1b[2J\xe9\x83\xa8") != NULL, i == 1);
    }
    assert_screen(s, 50, 5,
                  (const char *[]){
                      "all is well",
                      "held: 1   waiting: 0   taken in the last minute: 0",
                      "LOCK           LEFT    WHO           NOTE",
                      "job            0s      ann           a\\x1b[2J\xe9\x83\xa8",
                      "most often taken   q quit   h help   / search",
                  });
    assert_int_equal(type(s, "/2j"), TOP_SORT); /* The search also covers notes. */
    top_view_sort(&s->view, &s->board);
    assert_int_equal(s->view.n, 1);
}

/* The screen is empty while the list is incomplete, and when there are no locks. */
TEST(empty_screen_is_rendered, set_up, tear_down)
{
    struct screen *s = *state;
    s->news.reading = true;
    assert_screen(s, 60, 5,
                  (const char *[]){
                      "all is well",
                      "reading the locks: 0 so far",
                      "LOCK              STATE     FOR     LEFT    WHO",
                      "",
                      "most often taken   q quit   h help   / search",
                  });
    s->news.reading = false;
    s->news.why = "node 1 sleeps";
    assert_screen(s, 60, 5,
                  (const char *[]){
                      "all is well",
                      "node 1 sleeps",
                      "LOCK              STATE     FOR     LEFT    WHO",
                      "No locks are held.",
                      "most often taken   q quit   h help   / search",
                  });
}

TEST(search_filters_the_locks, set_up, tear_down)
{
    struct screen *s = *state;
    fill(s);
    assert_int_equal(type(s, "/DOR"), TOP_SORT); /* Search by owner, ignoring case. */
    assert_screen(s, 80, 6,
                  (const char *[]){
                      "all is well",
                      "held: 2   waiting: 1   taken in the last minute: 3",
                      "LOCK                     TAKEN STATE     FOR     LEFT    WHO",
                      "quiet                        1 exclusive 5s      25s     a",
                      "quiet                          waits     5s              dora",
                      "Search: DOR_",
                  });
    assert_int_equal(type(s, "\x7f\r"), TOP_DRAW);
    assert_string_equal(s->view.search, "DO");
    assert_int_equal(type(s, "\x1b"), TOP_SORT);
    assert_string_equal(s->view.search, "");
    assert_int_equal(type(s, "q"), TOP_QUIT);
}

TEST(navigation_keys_move_through_the_list, set_up, tear_down)
{
    struct screen *s = *state;
    char name[16], line[512];
    for (unsigned i = 0; i < 100; i++) {
        (void)snprintf(name, sizeof name, "lock%02u", i);
        happen(&s->board, LOCK_EFFECT_GRANTED, name, "a", i + 1);
    }
    static const struct {
        const char *keys, *first;
    } table[] = {
        {"n", "lock00"},   {"\x1b[B", "lock01"}, {" ", "lock05"}, {"\x1b[5~", "lock01"},
        {"kkk", "lock00"}, {"\x1b[F", "lock99"}, {"j", "lock99"}, {"\x1b[H", "lock00"},
    };
    top_model_refresh(&s->board, NOW_MS);
    for (size_t i = 0; i < sizeof table / sizeof table[0]; i++) {
        (void)type(s, table[i].keys);
        top_view_sort(&s->view, &s->board);
        top_view_draw(&s->view, &s->board, &s->news, 80, 9, s->lines); /* Five locks. */
        read_line(&s->lines[3], 80, line);
        line[6] = '\0';
        assert_string_equal(line, table[i].first);
    }
}

/* The cluster lists only some of the waiters, so events alone cannot maintain the count. */
TEST(truncated_list_shows_the_total_count, set_up, tear_down)
{
    struct screen *s = *state;
    Hf__Node node = HF__NODE__INIT;
    Hf__Waiter waiter = HF__WAITER__INIT, *waiters[] = {&waiter};
    node.path = pack_binary(bytes_str("a"));
    waiter.owner = pack_binary(bytes_str("x"));
    waiter.since_wall_ms = WALL_MS;
    node.waiters = waiters;
    node.n_waiters = 1;
    node.waiters_total = 5000;
    top_model_set_node(&s->board, &node, NOW_MS);
    assert_screen(s, 80, 7,
                  (const char *[]){
                      "all is well",
                      "held: 0   waiting: 5000   taken in the last minute: 0",
                      "LOCK                     TAKEN STATE     FOR     LEFT    WHO",
                      "a                            0 blocked",
                      "a                              waits     5s              x",
                      "a                              wait                      and 4999 more",
                      "most often taken   q quit   h help   / search",
                  });
    assert_true(TAILQ_EMPTY(&s->board.stale));
    wait_for(&s->board, LOCK_EFFECT_REFUSED, "a", "y", 0);
    assert_false(TAILQ_EMPTY(&s->board.stale));
}

/* The lists are not abbreviated if only one lock is shown. */
TEST(long_holder_and_waiter_lists_are_abbreviated, set_up, tear_down)
{
    struct screen *s = *state;
    happen(&s->board, LOCK_EFFECT_GRANTED, "a", "x", 1);
    for (int c = 'b'; c < 'j'; c++)
        wait_for(&s->board, LOCK_EFFECT_QUEUED, "a", (char[]){(char)c, '\0'}, 0);
    happen(&s->board, LOCK_EFFECT_GRANTED, "b", "y", 2);
    (void)type(s, "n");
    char line[512];
    top_model_refresh(&s->board, NOW_MS);
    top_view_sort(&s->view, &s->board);
    top_view_draw(&s->view, &s->board, &s->news, 80, 12, s->lines);
    read_line(&s->lines[7], 80, line);
    assert_string_equal(line,
                        "a                              wait                      and 5 more");
    read_line(&s->lines[8], 80, line);
    assert_memory_equal(line, "b ", 2);
    (void)type(s, "/x\r");
    top_view_sort(&s->view, &s->board);
    top_view_draw(&s->view, &s->board, &s->news, 80, 13, s->lines);
    read_line(&s->lines[11], 80, line);
    assert_string_equal(line, "a                              waits     5s              i");
}

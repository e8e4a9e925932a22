#include "fs/calls/command/write_lines.h"

#include "raftstore/base/protocol.h"

#include <ctype.h>
#include <errno.h>
#include <stdlib.h>

#define BOM      "\xef\xbb\xbf"
#define OPEN_MAX (2 * LOCK_NOTE_BYTES_MAX + 8) /* Longer than any valid note with CRLF. */

/* ---- Text ---- */

static unsigned char byte_at(struct bytes text, size_t i)
{
    return i < text.size ? ((const unsigned char *)text.data)[i] : 0;
}

static struct bytes skip(struct bytes text, size_t n)
{
    return n < text.size ? bytes_of((const char *)text.data + n, text.size - n) : bytes_str("");
}

static struct bytes text_of(const struct buf *b)
{
    return skip(buf_bytes(b), 0);
}

static struct bytes without_bom(struct bytes text)
{
    return bytes_starts_with(text, bytes_str(BOM)) ? skip(text, strlen(BOM)) : text;
}

static struct bytes first_line(struct bytes text)
{
    const char *end = memchr(text.data, '\n', text.size);
    return end != NULL ? bytes_of(text.data, (size_t)(end - (const char *)text.data)) : text;
}

/* Return the end of `text` that follows the last byte for which `is_separator` is true. */
static struct bytes last_part(struct bytes text, int (*is_separator)(int))
{
    size_t start = text.size;
    while (start > 0 && !is_separator(byte_at(text, start - 1)))
        start--;
    return skip(text, start);
}

static int is_newline(int c)
{
    return c == '\n';
}

static bool consists_of(struct bytes text, const char *allowed)
{
    size_t i = 0;
    while (byte_at(text, i) != 0 && strchr(allowed, byte_at(text, i)) != NULL)
        i++;
    return i == text.size;
}

static enum command_verb verb_of(struct bytes text)
{
    return command_verb_of(without_bom(first_line(text)));
}

static bool parse(struct bytes text, struct written_command *ret)
{
    return command_parse(without_bom(first_line(text)), ret) == 0;
}

/* Return true if an open line can still become a command or a note. */
static bool is_undecided(struct bytes line)
{
    return bytes_starts_with(bytes_str(BOM), line) || command_may_follow(without_bom(line));
}

/* ---- Steps ---- */

static bool is_same_command(const struct written_command *a, const struct written_command *b)
{
    return a->verb == b->verb && a->ttl_ms == b->ttl_ms && a->token == b->token;
}

static void add_step(struct write_plan *p, struct written_command step)
{
    ARRAY_RESERVE(p->steps, p->n_steps, p->n_steps_alloc);
    p->steps[p->n_steps++] = step;
}

/* Add a note without its byte order mark and last line end, and with LF for CRLF.
 * @is_repeat: the note is omitted if it equals the latest one. */
static void add_note(struct write_plan *p, struct bytes text, bool is_repeat)
{
    struct buf note = BUF_INIT;
    text = without_bom(text);
    text.size -= byte_at(text, text.size - 1) == '\n';
    for (size_t i = 0; i < text.size && note.size <= LOCK_NOTE_BYTES_MAX; i++) {
        unsigned char c = byte_at(text, i);
        if (c != '\r' || (i + 1 < text.size && byte_at(text, i + 1) != '\n'))
            buf_add(&note, &c, 1);
    }
    if (note.size > LOCK_NOTE_BYTES_MAX) {
        p->error = EFBIG;
    } else if (!is_repeat || !bytes_equal(text_of(&note), text_of(&p->next.note))) {
        p->next.note.size = 0;
        buf_add(&p->next.note, note.data, note.size);
        add_step(p, (struct written_command){.note = buf_bytes(&note)});
        return;
    }
    buf_deinit(&note);
}

/* Add a command, unless it only repeats the previous step or `done`, its beginning that has run. */
static void add_command(struct write_plan *p, struct bytes line, struct bytes done)
{
    struct written_command command, earlier;
    if (!parse(line, &command)) {
        p->error = EINVAL;
        return;
    }
    bool has_run = parse(done, &earlier) &&
                   (earlier.verb == COMMAND_RELEASE || is_same_command(&earlier, &command));
    bool repeats_step = p->n_steps > 0 && is_same_command(&p->steps[p->n_steps - 1], &command);
    if (!has_run && !repeats_step)
        add_step(p, command);
}

static void leave_open(struct write_plan *p, struct bytes text, enum line_state state)
{
    p->next.state = state;
    buf_add(&p->next.text, text.data, text.size < OPEN_MAX ? text.size : OPEN_MAX);
    if (text.size > OPEN_MAX) /* The last byte decides how the next write is read. */
        p->next.text.data[OPEN_MAX - 1] = byte_at(text, text.size - 1);
}

/* ---- Open lines ---- */

/* Return true if `data` is a note that follows a valid `renew` or `keep`, and no argument of it.
 * A mistyped duration remains an error, and so does "release notes". */
static bool is_note_after_command(struct bytes text, struct bytes data, struct bytes joined)
{
    struct written_command command, whole;
    if (!parse(text, &command) || command.verb == COMMAND_RELEASE || parse(joined, &whole))
        return false;
    while (isblank(byte_at(data, 0)))
        data = skip(data, 1);
    return command.verb == COMMAND_KEEP || command.ttl_ms != 0 || !isdigit(byte_at(data, 0));
}

/* Return true if `data` belongs to the open line.  @joined: both together. */
static bool
continues(const struct open_line *line, struct bytes data, struct bytes joined, bool follows_seek)
{
    struct bytes text = text_of(&line->text), last = last_part(text, isspace);
    struct written_command command;
    bool follows_blank = isblank(byte_at(text, text.size - 1)) || isblank(byte_at(data, 0));
    if (text.size == 0)
        return false;
    if (verb_of(data) != COMMAND_NOTE)
        return verb_of(text) == COMMAND_NOTE && follows_blank && !follows_seek;
    if (verb_of(text) == COMMAND_NOTE)
        return !follows_seek || is_undecided(text);
    if (follows_blank && is_note_after_command(text, data, joined))
        return false;
    if (line->state == LINE_WAITING || isspace(byte_at(data, 0)))
        return true;
    /* After a command that came whole, a number is a note, such as a process ID. */
    if (line->state == LINE_JOINED && isdigit(byte_at(data, 0)))
        return last.size == 0 || isdigit(byte_at(last, 0));
    return !isdigit(byte_at(last, last.size - 1)) && parse(joined, &command) &&
           command.verb != COMMAND_NOTE;
}

/* Return true if a command that has come in several writes lacks part of an argument. */
static bool is_incomplete(struct bytes line, struct write_context context)
{
    struct bytes last = last_part(line, isspace);
    struct written_command command;
    if (!parse(line, &command))
        return isdigit(byte_at(last, 0)) && consists_of(last, "0123456789.dhms");
    if (context.needs_token && command.token == 0)
        return true;
    return last.size > 0 && last.size < COMMAND_TOKEN_DIGITS && consists_of(last, "0123456789");
}

static void add_open_command(struct write_plan *p,
                             struct bytes line,
                             struct bytes done,
                             bool is_divided,
                             struct write_context context)
{
    bool ends_in_blank = isblank(byte_at(line, line.size - 1));
    bool waits = ends_in_blank ? !context.is_acquirer || verb_of(line) != COMMAND_RENEW
                               : is_divided && is_incomplete(line, context);
    if (line.size > OPEN_MAX)
        p->error = EINVAL;
    if (verb_of(done) == COMMAND_RELEASE)
        waits = false; /* The lease is gone, so a token can change nothing. */
    else if (!waits)
        add_command(p, line, done);
    leave_open(p, line,
               waits                         ? LINE_WAITING
               : is_divided || ends_in_blank ? LINE_JOINED
                                             : LINE_DONE);
}

/* Handle the end of a write that is not a command.
 * @note: from the first line of the note on.
 * @piece: the write, if it continues a line that is known to be a note; otherwise empty. */
static void add_open_note(struct write_plan *p, struct bytes note, struct bytes piece)
{
    struct bytes line = last_part(note, is_newline);
    bool waits = piece.size > 0 || is_undecided(line);
    struct bytes shown =
        piece.size > 0 ? piece : bytes_of(note.data, note.size - (waits ? line.size : 0));
    if (!consists_of(shown, " \t\r\n"))
        add_note(p, shown, false);
    /* Blanks set no note, but a copy of them must fail here: mv(1) ignores the error of its chmod. */
    if (is_undecided(line) && note.size > OPEN_MAX)
        p->error = EFBIG;
    leave_open(p, note, waits ? LINE_WAITING : LINE_DONE);
}

/* ---- Calls ---- */

/* Within a note, "keep out" is text.  A mistyped renewal is always an error. */
static bool is_command(struct bytes line, bool is_in_note)
{
    struct written_command command;
    enum command_verb verb = verb_of(line);
    return verb == COMMAND_RENEW ||
           (verb != COMMAND_NOTE && (!is_in_note || parse(line, &command)));
}

/* Interpret `text`, of which the first `n_old` bytes come from earlier writes.
 * @done: those bytes if they have taken effect; otherwise empty. */
static void add_lines(struct write_plan *p,
                      struct bytes text,
                      size_t n_old,
                      struct bytes done,
                      struct write_context context)
{
    size_t start = 0;      /* Where the current note begins. */
    bool has_note = false; /* That note has more than blanks. */
    for (size_t at = 0, end; at < text.size; at = end + 1) {
        if (p->n_steps > WRITE_STEPS_MAX && p->renews)
            return; /* The rest cannot change the result. */
        struct bytes line = first_line(skip(text, at)), note = skip(bytes_of(text.data, at), start);
        end = at + line.size;
        if (!is_command(line, has_note)) {
            has_note = has_note || !consists_of(at == start ? without_bom(line) : line, " \t\r");
            continue;
        }
        if (has_note)
            add_note(p, note, start < n_old);
        has_note = false;
        p->renews |= verb_of(line) != COMMAND_RELEASE;
        if (end < text.size)
            add_command(p, line, at == 0 ? done : bytes_str(""));
        else
            add_open_command(p, line, at == 0 ? done : bytes_str(""), at < n_old, context);
        start = end + 1;
    }
    struct bytes note = skip(text, start), data = skip(text, n_old);
    bool is_piece = first_line(data).size == data.size &&
                    !is_undecided(last_part(bytes_of(text.data, n_old), is_newline));
    if (last_part(note, is_newline).size > 0)
        add_open_note(p, note, is_piece ? data : bytes_str(""));
    else if (start == 0 || !consists_of(note, " \t\r\n"))
        add_note(p, note, start == 0 && done.size > 0);
}

static void begin(struct write_plan *p, const struct open_line *line)
{
    *p = (struct write_plan){.next = {.state = LINE_ENDED, .end = line->end}};
    buf_add(&p->next.note, line->note.data, line->note.size);
}

/* Let an open line take effect that has had none so far. */
static void end_wait(struct write_plan *p, const struct open_line *line)
{
    struct bytes text = text_of(&line->text);
    if (line->state != LINE_WAITING)
        return;
    if (verb_of(text) != COMMAND_NOTE) {
        p->starts_with_command = true;
        p->renews = verb_of(text) != COMMAND_RELEASE;
        add_command(p, text, bytes_str(""));
    } else if (is_undecided(text) && !consists_of(without_bom(text), " \t\r")) {
        add_note(p, text, false);
    }
}

/* Return a copy of `data`, stored in `out`, in which each renewal has its usual spelling. */
static struct bytes normalize(const struct open_line *line, struct bytes data, struct buf *out)
{
    struct bytes open = text_of(&line->text);
    bool is_in_note = !is_undecided(open) && verb_of(open) == COMMAND_NOTE &&
                      (isblank(byte_at(open, open.size - 1)) || isblank(byte_at(data, 0)));
    bool follows_renew = false;
    buf_add(out, data.data, data.size);
    for (size_t at = data.size - without_bom(data).size, size; at < data.size; at += size + 1) {
        char *text = (char *)out->data + at;
        size = first_line(skip(data, at)).size;
        if (follows_renew && size == 1 && text[0] == '\0') /* As from sizeof "renew\n". */
            text[0] = '\n';
        follows_renew = !(at == 0 && is_in_note) && command_normalize_renew(text, size);
    }
    return text_of(out);
}

void write_plan_of_write(const struct open_line *line,
                         struct bytes data,
                         struct write_context context,
                         struct write_plan *ret)
{
    struct buf joined = BUF_INIT, normal = BUF_INIT;
    /* The beginning of an oversized write still shows whether it is the contents of a file. */
    bool is_oversized = data.size > WRITE_BYTES_MAX;
    if (is_oversized)
        data.size = WRITE_BYTES_MAX;
    begin(ret, line);
    if (line->state == LINE_FLUSHED && !context.follows_seek && data.size <= 2 &&
        consists_of(data, "\r\n"))
        return;
    if (context.is_for_lease)
        data = normalize(line, data, &normal);
    struct bytes text = data, done = bytes_str("");
    buf_add(&joined, line->text.data, line->text.size);
    buf_add(&joined, data.data, data.size);
    if (continues(line, data, text_of(&joined), context.follows_seek)) {
        text = text_of(&joined);
        done = line->state != LINE_WAITING ? text_of(&line->text) : done;
    } else {
        end_wait(ret, line);
    }
    add_lines(ret, text, text.size - data.size, done, context);
    if (bytes_starts_with(text, bytes_str("\xff\xfe")) ||
        bytes_starts_with(text, bytes_str("\xfe\xff")))
        ret->error = EINVAL; /* A command in UTF-16 must not become a note. */
    if (is_oversized)
        ret->error = EFBIG;
    ret->ends_in_note = verb_of(text_of(&ret->next.text)) == COMMAND_NOTE &&
                        !is_undecided(last_part(text_of(&ret->next.text), is_newline));
    ret->starts_with_command |=
        is_command(first_line(text), bytes_starts_with(text, bytes_str(BOM)));
    buf_deinit(&joined);
    buf_deinit(&normal);
}

void write_plan_of_flush(const struct open_line *line, struct write_plan *ret)
{
    struct bytes text = text_of(&line->text);
    begin(ret, line);
    end_wait(ret, line);
    if (verb_of(text) != COMMAND_NOTE) {
        leave_open(ret, text, line->state == LINE_DONE ? LINE_DONE : LINE_JOINED);
        return;
    }
    /* Writes that are too long for one note were meant as several. */
    if (line->state == LINE_WAITING && !is_undecided(text) && text.size <= LOCK_NOTE_BYTES_MAX)
        add_note(ret, text, true);
    ret->next.state = LINE_FLUSHED;
}

void write_plan_deinit(struct write_plan *plan)
{
    for (size_t i = 0; i < plan->n_steps; i++)
        free((void *)(uintptr_t)plan->steps[i].note.data);
    free(plan->steps);
    open_line_deinit(&plan->next);
}

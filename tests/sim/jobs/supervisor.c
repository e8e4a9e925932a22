/* Runs the supervisor's part of stopping jobs (fs/program/supervisor/lost_signal.h) while the daemon is late.
 *
 * A late daemon runs no timer and receives nothing from the cluster, but still serves the kernel.  The
 * supervisor can be delayed too, in the middle of a turn and until after the daemon has resumed.  Its
 * turns therefore run on their own stack. */
#include "tests/sim/jobs/job.h"

#include "fs/program/supervisor/lost_signal.h"
#include "raftstore/client/deadline.h"
#include "tests/sim/mount/internal.h"

#include <stdlib.h>
#include <sys/param.h>
#include <ucontext.h>

#define STACK_BYTES  (UINT32_C(1) << 20)
#define DELAY_MAX_NS (40 * NS_PER_MS) /* After the daemon has resumed. */

struct sim_supervisor {
    struct mount *mount;
    struct site site; /* It has the host's clock and processes, but none of the daemon's steps. */
    struct holders holders; /* Its journal is NULL unless the daemon is late. */
    ucontext_t turn, caller;
    void *stack;
    bool is_in_turn;
    unsigned delay_permille; /* The chance of a delay at each opportunity. */
    uint64_t next_order;     /* Identifies the scheduled call that continues the work. */
};

static struct sim_supervisor *running;

static void on_due(struct call *c);

static void schedule(struct sim_supervisor *s, uint64_t ns)
{
    s->next_order = world_call(s->site.world, ns, on_due, s->mount)->order;
}

static uint64_t time_to_heartbeat_ns(const struct mount *m)
{
    uint64_t now_ns = world_now_ns(m->site.world);
    return m->asleep_ns > now_ns ? m->asleep_ns - now_ns : 0;
}

/* ---- Delays within a turn ---------------------------------------------------------------- */

static void consider_delay(void)
{
    struct sim_supervisor *s = running;
    if (s == NULL || !world_chance(s->site.world, s->delay_permille))
        return;
    world_trace(s->site.world, "mount %u: its supervisor is delayed", s->site.number);
    s->delay_permille = 0;
    schedule(s, time_to_heartbeat_ns(s->mount) + world_below(s->site.world, DELAY_MAX_NS));
    (void)swapcontext(&s->turn, &s->caller);
}

typeof(deadline_recount_ns) __real_deadline_recount_ns, __wrap_deadline_recount_ns;
typeof(journal_add_order) __real_journal_add_order, __wrap_journal_add_order;
typeof(journal_receipt) __real_journal_receipt, __wrap_journal_receipt;
typeof(stopping_restore) __real_stopping_restore, __wrap_stopping_restore;

/* A poll of the members begins. */
uint64_t __wrap_deadline_recount_ns(uint64_t kill_boot_ns, uint64_t now_boot_ns)
{
    consider_delay();
    return __real_deadline_recount_ns(kill_boot_ns, now_boot_ns);
}

/* An order is decided, but not written. */
void __wrap_journal_add_order(struct job_journal *j, const struct stop_order *order)
{
    consider_delay();
    __real_journal_add_order(j, order);
}

/* A search or a signal begins. */
struct stop_receipt *__wrap_journal_receipt(struct job_journal *j,
                                            struct process_id process,
                                            uint64_t lock,
                                            uint64_t event_boot_ns)
{
    consider_delay();
    return __real_journal_receipt(j, process, lock, event_boot_ns);
}

/* The saved state is copied, but not read. */
void __wrap_stopping_restore(struct stopping *s, const struct records *records)
{
    consider_delay();
    __real_stopping_restore(s, records);
}

/* ---- Turns ------------------------------------------------------------------------------- */

static void turn(void)
{
    struct sim_supervisor *s = running;
    lost_signal_send_due(&s->holders, records_fd(s->mount->daemon->records));
    s->is_in_turn = false;
}

/* Continue the turn until its end or its next delay. */
static void resume(struct sim_supervisor *s)
{
    struct site *caller = site_visit(&s->site);
    running = s;
    (void)swapcontext(&s->caller, &s->turn);
    running = NULL;
    site_return(caller);
}

static void begin_turn(struct sim_supervisor *s)
{
    (void)getcontext(&s->turn);
    s->turn.uc_stack = (stack_t){.ss_sp = s->stack, .ss_size = STACK_BYTES};
    s->turn.uc_link = &s->caller;
    makecontext(&s->turn, turn, 0);
    s->is_in_turn = true;
}

static void on_due(struct call *c)
{
    struct mount *m = c->arg;
    struct sim_supervisor *s = m->jobs->supervisor;
    if (c->order != s->next_order || s->holders.journal == NULL)
        return;
    if (!s->is_in_turn && time_to_heartbeat_ns(m) == 0) {
        supervisor_end_turns(m);
        return;
    }
    if (!s->is_in_turn)
        begin_turn(s);
    resume(s);
    if (s->is_in_turn)
        return;
    uint64_t now_ns = mount_now_ns(m), due_ns = lost_signal_due_boot_ns(&s->holders);
    uint64_t ns = MIN(due_ns > now_ns ? due_ns - now_ns : 0, time_to_heartbeat_ns(m));
    schedule(s, ns + 1 + world_below(m->site.world, NS_PER_MS));
}

/* ---- Entry points ------------------------------------------------------------------------ */

struct sim_supervisor *supervisor_new(struct mount *m)
{
    struct sim_supervisor *s = xcalloc(1, sizeof *s);
    s->mount = m;
    s->site = (struct site){.world = m->site.world,
                            .number = m->site.number,
                            .clock = m->site.clock,
                            .kernel = &m->kernel};
    s->stack = xmalloc(STACK_BYTES);
    return s;
}

void supervisor_free(struct sim_supervisor *s)
{
    free(s->stack);
    free(s);
}

bool supervisor_is_acting(const struct mount *m)
{
    return m->jobs->supervisor->holders.journal != NULL;
}

bool supervisor_make_daemon_late(struct mount *m, uint64_t ns)
{
    struct sim_supervisor *s = m->jobs->supervisor;
    struct world *w = m->site.world;
    if (supervisor_is_acting(m) || m->site.is_dead || m->kernel.is_down || world_is_healed(w) ||
        time_to_heartbeat_ns(m) > 0)
        return false;
    world_trace(w, "mount %u: its daemon is late for %.3f s", m->site.number, (double)ns / 1e9);
    mount_sleep(m, ns);
    s->delay_permille = 1000u >> world_below(w, 6);
    s->holders = (struct holders){.options = &m->options, .journal = m->daemon->journal};
    lost_signal_clear(&s->holders);
    lost_signal_expect(&s->holders, records_fd(m->daemon->records), mount_now_ns(m));
    schedule(s, 0);
    return true;
}

void supervisor_end_turns(struct mount *m)
{
    struct sim_supervisor *s = m->jobs->supervisor;
    if (!supervisor_is_acting(m))
        return;
    s->delay_permille = 0;
    if (s->is_in_turn)
        resume(s);
    lost_signal_expect(&s->holders, -1, STOP_NEVER);
    s->holders.journal = NULL;
}

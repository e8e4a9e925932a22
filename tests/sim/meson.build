# One block per test.

# The simulator uses the product's replica (with rules that can be disabled), listener, client
# library and mount.  alarm.c, conn.c, site.c and stream.c replace sockets and timerfds, and
# kernel.c replaces the mount's access to the kernel and the host.
sim_exe = executable(
  'sim',
  replica_sources,
  client_logic_sources,
  listener_sources,
  query_sources,
  stream_bind_sources,
  fs_pure_sources,
  fs_logic_sources,
  files(
    '../../fs/host/job/child_cache.c',
    '../../fs/host/job/membership.c',
    '../../fs/host/job/open_trace.c',
    '../../fs/program/supervisor/lost_signal.c',
    '../../fs/program/supervisor/saved_files.c',
    '../../raftstore/base/records.c',
    '../model/fairness/oracle.c',
    'alarm.c',
    'app.c',
    'cable.c',
    'check.c',
    'client.c',
    'client_handoff.c',
    'client_pool.c',
    'client_probe.c',
    'client_wait.c',
    'closed.c',
    'conn.c',
    'device.c',
    'disk.c',
    'faults.c',
    'files.c',
    'grant_order.c',
    'jobs/breaker.c',
    'jobs/check.c',
    'jobs/host.c',
    'jobs/leave.c',
    'jobs/proc.c',
    'jobs/program.c',
    'jobs/supervisor.c',
    'jobs/task.c',
    'kernel.c',
    'ledger.c',
    'libfuse.c',
    'main.c',
    'message.c',
    'mount/belief.c',
    'mount/cached_name.c',
    'mount/cause.c',
    'mount/check.c',
    'mount/daemon.c',
    'mount/effects.c',
    'mount/file.c',
    'mount/habit.c',
    'mount/invariant.c',
    'mount/keeper.c',
    'mount/lease.c',
    'mount/lock.c',
    'mount/lock_file.c',
    'mount/mount.c',
    'mount/name.c',
    'mount/path.c',
    'mount/process.c',
    'mount/referent.c',
    'mount/reinstate.c',
    'mount/text.c',
    'mount/thread.c',
    'mount/wait.c',
    'node.c',
    'operator.c',
    'outage.c',
    'progress.c',
    'lasting.c',
    'reverted.c',
    'serve.c',
    'site.c',
    'snapshot.c',
    'stream.c',
    'timeline.c',
    'version.c',
    'world.c',
  ),
  c_args: ['-DREPLICA_TEST', '-DSAVED_CHECKED', '-DRECORDS_CHUNK_BYTES=8192u'],
  link_args: [
    '-Wl,--wrap=read,--wrap=write,--wrap=version_text',
    '-Wl,--wrap=records_commit,--wrap=records_landing,--wrap=saved_check',
    '-Wl,--wrap=journal_add_order,--wrap=journal_receipt,--wrap=stopping_restore',
    '-Wl,--wrap=deadline_recount_ns',
    '-Wl,--wrap=proc_last_pid,--wrap=process_parent_of',
    '-Wl,--wrap=process_count_threads,--wrap=process_leader_of,--wrap=process_list_children',
  ],
  dependencies: [
    wire_dep,
    resume_pb_dep,
    saved_pb_dep,
    lock_dep,
    raft_dep,
    tls_dep,
    uv_dep,
    auth_dep,
    fuse_dep,
    telemetry_audit_dep,
    zlib_dep,
  ],
)

# A sample that takes a few seconds in an unoptimized build.
foreach name, args : {
  'sim-quick': ['--seeds', '101-104'],
  'sim-quick-members': ['--seeds', '41-42', '--members'],
  'sim-quick-mounts': ['--seeds', '33-35', '--mounts'],
  'sim-quick-waits': ['--seeds', '2-3', '--waits'],
  'sim-quick-deadline-during-restart': ['--seeds', '314-314', '--waits'],
  'sim-quick-interrupted-last-attempt': ['--seeds', '2225-2225', '--waits'],
  'sim-quick-unlink-beside-new-waiter': ['--seeds', '12700157-12700157', '--waits'],
  'sim-quick-bound-under-other-name': ['--seeds', '8000860-8000860', '--waits'],
  'sim-quick-quotas': ['--seeds', '1-4', '--quotas'],
  'sim-quick-handoffs': ['--seeds', '1-3', '--handoffs'],
  'sim-quick-jobs': ['--seeds', '1-10', '--jobs'],
  'sim-quick-child-of-second-loss': ['--seeds', '76-76', '--jobs'],
  'sim-quick-failure-before-search': ['--seeds', '105-105', '--jobs'],
  'sim-quick-second-loss-of-helper': ['--seeds', '759-759', '--jobs'],
  'sim-quick-loss-during-unlock': ['--seeds', '2001694-2001694', '--jobs'],
  'sim-quick-loss-before-flush': ['--seeds', '617-617', '--jobs', '--gates'],
  'sim-quick-replayed-rename': ['--seeds', '417-417', '--jobs', '--gates'],
  'sim-quick-split-votes': ['--seeds', '911737-911737', '--lasting'],
  'sim-quick-distant-voter': ['--seeds', '9811829-9811829', '--lasting'],
  'sim-quick-split-votes-on-slow-disks': ['--seeds', '9330942-9330942', '--lasting'],
  'sim-quick-missed-break': ['--seeds', '31000797-31000797'],
  'sim-quick-stored-draft': ['--seeds', '31001768-31001768', '--mounts'],
  'sim-quick-renamed-link': ['--seeds', '31004320-31004320', '--mounts'],
  'sim-quick-shared-lease': ['--seeds', '31000013-31000013', '--mounts', '--lock-first'],
  'sim-quick-close-before-replay': ['--seeds', '31000251-31000251', '--mounts', '--gates'],
  'sim-quick-loss-before-replay': ['--seeds', '31000751-31000751', '--mounts', '--gates'],
  'sim-quick-loss-between-restarts': ['--seeds', '2595920188-2595920188', '--waits', '--gates'],
  'sim-quick-grant-after-interrupt': ['--seeds', '2595920368-2595920368', '--waits', '--gates'],
  'sim-quick-probe-during-unlock': ['--seeds', '270105287-270105287', '--waits', '--gates'],
  'sim-quick-deadlock-before-rollback': ['--seeds', '270105619-270105619', '--waits', '--gates'],
  'sim-quick-helper-in-the-journal': ['--seeds', '270160062-270160062', '--jobs', '--gates'],
  'sim-quick-renewal-before-replacement': ['--seeds', '270151516-270151516', '--jobs'],
  'sim-quick-read-during-unlink': ['--seeds', '2595921471-2595921471', '--mounts', '--gates'],
  'sim-quick-exit-after-close': ['--seeds', '270150105-270150105', '--jobs'],
  'sim-quick-exit-at-session-end': ['--seeds', '270210470-270210470', '--jobs'],
  'sim-quick-crash-during-unlock': ['--seeds', '270201667-270201667', '--jobs', '--gates'],
  'sim-quick-two-probes': ['--seeds', '31000102-31000102', '--mounts', '--gates'],
  'sim-quick-late-refusal': ['--seeds', '31000630-31000630', '--mounts', '--gates'],
  'sim-quick-late-reinstatement': ['--seeds', '31000238-31000238', '--mounts', '--lock-first'],
  'sim-quick-unmount-before-retry': ['--seeds', '31000964-31000964', '--mounts', '--lock-first'],
  'sim-quick-first-renew-timeout': ['--seeds', '7953210053-7953210053', '--mounts', '--lock-first'],
  'sim-quick-blocker-renamed-twice': ['--seeds', '8102710091-8102710091'],
  'sim-quick-expiry-without-leader': ['--seeds', '8102710803-8102710803', '--mounts', '--lock-first'],
  'sim-quick-former-name-of-lease': ['--seeds', '8102710395-8102710395', '--mounts', '--gates'],
  'sim-quick-rename-during-check': ['--seeds', '7953210373-7953210373', '--mounts'],
  'sim-quick-wait-resumed-elsewhere': ['--seeds', '8100714-8100714', '--mounts'],
  'sim-quick-renewal-before-replay': ['--seeds', '8310194-8310194', '--jobs', '--gates'],
  'sim-quick-read-during-release': ['--seeds', '8310182-8310182', '--mounts'],
  'sim-quick-unlock-beside-lost-lock': ['--seeds', '12711109-12711109', '--jobs', '--gates'],
  'sim-quick-open-before-search': ['--seeds', '12901587-12901587', '--jobs'],
  'sim-quick-open-after-copy': ['--seeds', '46200076-46200076', '--jobs'],
  'sim-quick-late-lock-on-renewed-lease': ['--seeds', '14000189-14000189', '--jobs'],
  'sim-quick-follower-before-leader': ['--seeds', '13100018-13100018', '--waits'],
  'sim-quick-deadline-during-transfer': ['--seeds', '13301637-13301637', '--waits'],
  'sim-quick-expiry-during-rename': ['--seeds', '13200204-13200204', '--waits'],
  'sim-quick-loss-before-crash': ['--seeds', '13000416-13000416', '--mounts', '--lock-first'],
  'sim-quick-waiter-during-rename': ['--seeds', '8310215-8310215', '--jobs', '--gates'],
  'sim-quick-expiry-during-kill': ['--seeds', '2400953-2400953', '--jobs'],
  'sim-quick-wait-for-kept-lock': ['--seeds', '2400600-2400600', '--mounts'],
  'sim-quick-wait-for-kept-shared-lock': ['--seeds', '2400758-2400758', '--waits'],
  'sim-quick-refusal-before-two-kills': ['--seeds', '6360020015-6360020015', '--waits'],
  'sim-quick-yield-to-higher-limit': ['--seeds', '2400081-2400081', '--reads'],
  'sim-quick-replaced-new-leader': ['--seeds', '9220745-9220745', '--mounts'],
  'sim-quick-pool-waiter': ['--seeds', '8602935-8602935', '--mounts'],
  'sim-quick-renamed-report': ['--seeds', '8604037-8604037', '--mounts'],
  'sim-quick-late-binding': ['--seeds', '8607416-8607416', '--mounts'],
  'sim-quick-last-try-in-delay': ['--seeds', '70152-70152', '--mounts'],
  'sim-quick-unlink-while-stopping': ['--seeds', '80063-80063', '--mounts', '--cached-names'],
  'sim-quick-truncation-while-stopping': ['--seeds', '38-38', '--mounts', '--lock-first'],
  'sim-quick-mkdir-in-delay': ['--seeds', '70347-70347', '--mounts'],
  'sim-quick-replayed-write-after-rename': ['--seeds', '70934-70934', '--mounts'],
  'sim-quick-lease-checked-after-outage': ['--seeds', '91907-91907', '--mounts'],
  'sim-quick-vacated-write': ['--seeds', '8608991-8608991', '--mounts'],
  'sim-quick-reverts': ['--seeds', '1-10', '--reverts'],
  'sim-quick-lasting': ['--seeds', '1-30', '--lasting'],
}
  test(name, sim_exe, args: args, suite: 'sim', priority: 10, timeout: 180)
endforeach

# The seed ranges are fixed, so every machine runs the same simulations.  Together the tests of this
# file take about 45 seconds of CPU time.  `tests/sim/run --hours` explores new seeds.
test(
  'sim',
  sim_exe,
  args: ['--seeds', '1-100'],
  suite: ['sim', 'slow'],
  priority: 20,
  timeout: 180,
)

test(
  'sim-members',
  sim_exe,
  args: ['--seeds', '1-40', '--members'],
  suite: ['sim', 'slow'],
  priority: 15,
  timeout: 180,
)

test(
  'sim-reads',
  sim_exe,
  args: ['--seeds', '1-6', '--reads'],
  suite: ['sim', 'slow'],
  timeout: 180,
)

# Most mount bugs appear when the daemon is killed.
test(
  'sim-mounts',
  sim_exe,
  args: ['--seeds', '1-32', '--mounts'],
  suite: ['sim', 'slow'],
  priority: 15,
  timeout: 180,
)
test(
  'sim-gates',
  sim_exe,
  args: ['--seeds', '1-16', '--mounts', '--gates'],
  suite: ['sim', 'slow'],
  timeout: 180,
)
test(
  'sim-lock-first',
  sim_exe,
  args: ['--seeds', '1-12', '--mounts', '--lock-first'],
  suite: ['sim', 'slow'],
  timeout: 180,
)
test(
  'sim-cached-names',
  sim_exe,
  args: ['--seeds', '1-12', '--mounts', '--cached-names'],
  suite: ['sim', 'slow'],
  timeout: 180,
)
test('sim-waits', sim_exe, args: ['--seeds', '4-15', '--waits', '--gates'], suite: ['sim', 'slow'], timeout: 180)
test('sim-handoffs', sim_exe, args: ['--seeds', '4-30', '--handoffs'], suite: ['sim', 'slow'], timeout: 180)
test('sim-quotas', sim_exe, args: ['--seeds', '5-24', '--quotas'], suite: ['sim', 'slow'], timeout: 180)
test('sim-jobs', sim_exe, args: ['--seeds', '11-60', '--jobs'], suite: ['sim', 'slow'], timeout: 180)
test(
  'sim-jobs-gates',
  sim_exe,
  args: ['--seeds', '1-20', '--jobs', '--gates'],
  suite: ['sim', 'slow'],
  timeout: 180,
)
test(
  'sim-single',
  sim_exe,
  args: ['--seeds', '1-20', '--nodes', '1'],
  suite: ['sim', 'slow'],
  timeout: 180,
)

# The runs are longer than usual, so that a writer has time to exceed the starvation bound.
test(
  'sim-overlap',
  sim_exe,
  args: ['--seeds', '1-16', '--overlap', '--seconds', '90'],
  suite: ['sim', 'slow'],
  timeout: 180,
)

test(
  'sim-replays',
  find_program('check_replay.sh'),
  args: [sim_exe],
  suite: ['sim', 'slow'],
  priority: 10,
  timeout: 180,
)

# With a rule disabled, the simulation must fail within the given number of seeds.
foreach rule : ['vote-first', 'read-round', 'own-stamp', 'level-of-all', 'listen-first', 'few-stall']
  test(
    'sim-notices-' + rule,
    sim_exe,
    args: ['--seeds', '1-3000', '--rule-off', rule, '--expect-failure'],
    suite: ['sim', 'slow'],
    timeout: 300,
  )
endforeach

test(
  'sim-notices-able-successor',
  sim_exe,
  args: ['--seeds', '1-100', '--lasting', '--rule-off', 'able-successor', '--expect-failure'],
  suite: 'sim',
  timeout: 300,
)

# Check that every mutation still applies.  Run tests/sim/mutations to check that each is detected.
test('sim-mutations-apply', find_program('mutations'), args: '--check', suite: 'sim')

test(
  'replica-purity',
  find_program('check_purity.sh'),
  args: [replica_lib.full_path()],
  depends: replica_lib,
  suite: 'sim',
)

# One block per test.

idle_threads = static_library('idle-threads', 'idle_threads.c', dependencies: [base_dep])

# Tests with this dependency run in virtual time (see virtual_time.c).
virtual_time_dep = declare_dependency(
  link_whole: static_library('virtual-time', 'virtual_time.c', dependencies: [base_dep]),
  link_with: idle_threads,
  link_args: '-Wl,--wrap=random_system',
)

# Long tests start first, so that the run does not end with one of them running alone.
long_tests = ['client', 'client_load', 'client_session', 'listener', 'node', 'store_crash', 'store_corruption']

test(
  'bench_histogram',
  executable(
    'test_bench_histogram',
    files('../../tools/bench/histogram.c', 'test_bench_histogram.c'),
    dependencies: [base_dep, cmocka_dep, cc.find_library('m')],
  ),
  suite: 'unit',
)

# Nothing of it is compiled: once is enough.
if get_option('b_sanitize') == 'none'
  test('peers', find_program('test_peers.py'), suite: 'unit')
endif

# base
test(
  'memory',
  executable('test_memory', 'test_memory.c', dependencies: [base_dep, cmocka_dep]),
  suite: 'unit',
)
test(
  'records',
  executable(
    'test_records',
    'test_records.c',
    dependencies: [base_dep, cmocka_dep],
    link_args: '-Wl,--wrap=fallocate64',
  ),
  suite: 'unit',
)
test(
  'url',
  executable('test_url', 'test_url.c', dependencies: [base_dep, cmocka_dep]),
  suite: 'unit',
)
test(
  'log',
  executable('test_log', 'test_log.c', dependencies: [base_dep, cmocka_dep, threads_dep]),
  suite: 'unit',
)

test(
  'lock_name',
  executable(
    'test_lock_name',
    files('../../tools/gateway/codec/lock_id.c', 'test_lock_name.c'),
    cli_name_files,
    cli_text_files,
    dependencies: [client_dep, fs_dep, jansson_dep, lock_dep, uv_dep, unistring_dep, cmocka_dep],
  ),
  suite: 'unit',
)

test(
  'text_file',
  executable('test_text_file', 'test_text_file.c', dependencies: [base_dep, cmocka_dep]),
  suite: 'unit',
)

test(
  'config_file',
  executable('test_config_file', 'test_config_file.c', dependencies: [base_dep, cmocka_dep]),
  suite: 'unit',
)

# codes, client, lease
test(
  'codes',
  executable('test_codes', 'test_codes.c', dependencies: [lock_dep, wire_dep, cmocka_dep]),
  suite: 'unit',
)
test(
  'pack',
  executable('test_pack', 'test_pack.c', dependencies: [saved_pb_dep, wire_dep, cmocka_dep]),
  suite: 'unit',
)
test(
  'level',
  executable('test_level', 'test_level.c', dependencies: [lock_dep, wire_dep, cmocka_dep]),
  suite: 'unit',
)
client_test_support = files('client_harness.c', 'client_lives.c', 'fake_node.c')
foreach name : [
  'client',
  'client_bounds',
  'client_claims',
  'client_deadline',
  'client_load',
  'client_reads',
  'client_resume',
  'client_session',
  'client_waits',
  'client_warm',
  'client_watch',
  'lease',
  'names',
]
  test(
    name,
    executable(
      'test_' + name,
      ['test_@0@.c'.format(name), client_test_support],
      dependencies: [client_dep, cmocka_dep, virtual_time_dep],
    ),
    suite: 'unit',
    priority: name in long_tests ? 10 : 0,
    timeout: 120,
  )
endforeach

# fs
foreach name : [
  'fs_byte_ranges',
  'fs_events',
  'fs_fuse_stats',
  'fs_lock_report',
  'fs_options',
  'fs_process',
  'fs_proxy_quota',
  'fs_watchdog',
  'fs_written_command',
]
  test(
    name,
    executable(
      'test_' + name,
      'test_@0@.c'.format(name),
      dependencies: [fs_dep, cmocka_dep, threads_dep],
    ),
    suite: 'unit',
  )
endforeach

test(
  'fs_saved',
  executable(
    'test_fs_saved',
    files('../../fs/state/record.c', '../../fs/state/record_check.c', 'test_fs_saved.c'),
    c_args: '-DSAVED_CHECKED',
    dependencies: [wire_dep, saved_pb_dep, cmocka_dep],
  ),
  suite: 'unit',
)

test(
  'fs_inflight',
  executable(
    'test_fs_inflight',
    files('../../fs/recovery/inflight.c', 'test_fs_inflight.c'),
    dependencies: [fs_dep, saved_pb_dep, client_dep, fuse_dep, uv_dep, cmocka_dep],
  ),
  suite: 'unit',
)

test(
  'fs_inode',
  executable(
    'test_fs_inode',
    files('../../fs/core/inode.c', '../../fs/core/inode_record.c', 'test_fs_inode.c'),
    dependencies: [fs_dep, saved_pb_dep, client_dep, fuse_dep, uv_dep, cmocka_dep],
  ),
  suite: 'unit',
)

test(
  'fs_handle',
  executable(
    'test_fs_handle',
    files(
      '../../fs/file/handle.c',
      '../../fs/file/handle_record.c',
      '../../fs/core/inode.c',
      '../../fs/core/inode_record.c',
      '../../fs/core/cached_size.c',
      '../../fs/core/report_snapshot.c',
      'test_fs_handle.c',
    ),
    dependencies: [fs_dep, saved_pb_dep, client_dep, fuse_dep, uv_dep, cmocka_dep],
  ),
  suite: 'unit',
)

# store, image, shadow
store_test_support = static_library(
  'store-test-support',
  files('fault_vfs.c', 'store_harness.c', 'table_harness.c'),
  dependencies: [store_dep],
)
foreach name : [
  'snapshot_file',
  'shadow',
  'store',
  'store_crash',
  'store_corruption',
  'store_fault',
  'store_order',
  'store_wal',
  'translate',
  'wakeup',
]
  test(
    name,
    executable(
      'test_' + name,
      'test_@0@.c'.format(name),
      c_args: '-DIMAGES="@0@"'.format(meson.current_source_dir()),
      link_with: [store_test_support, idle_threads],
      dependencies: [store_dep, cmocka_dep],
    ),
    suite: 'unit',
    priority: name in long_tests ? 10 : 0,
    timeout: 120,
  )
endforeach
benchmark(
  'store',
  executable(
    'bench_store',
    'bench_store.c',
    link_with: store_test_support,
    dependencies: [store_dep],
  ),
  timeout: 300,
)

# node: sockets
node_test_support = static_library(
  'node-test-support',
  'access_world.c',
  'listener_harness.c',
  'net_harness.c',
  dependencies: [node_dep, cmocka_dep],
)
foreach name : [
  'access',
  'access_identity',
  'access_reads',
  'events',
  'holder_probe',
  'listener',
  'listener_request',
  'node',
  'old_mounts',
  'peers',
  'scheduler',
  'stream_share',
  'stream_tls',
]
  test(
    name,
    executable(
      'test_' + name,
      'test_@0@.c'.format(name),
      link_with: node_test_support,
      dependencies: [node_dep, cmocka_dep, virtual_time_dep],
    ),
    suite: 'unit',
    priority: name in long_tests ? 10 : 0,
    timeout: 300,
  )
endforeach

foreach name : [
  'acquire',
  'check',
  'directories',
  'file',
  'files',
  'identity',
  'links',
  'preconditions',
  'modes',
  'names',
  'overtake',
  'paths',
  'pool',
  'quota',
  'semaphore',
  'session',
  'sets',
  'threads',
  'trees',
  'views',
]
  test(
    'lock_' + name,
    executable(
      'test_lock_' + name,
      files('lock_script.c', 'test_lock_' + name + '.c'),
      include_directories: root_inc,
      dependencies: [base_dep, lock_dep, cmocka_dep],
    ),
    suite: 'unit',
  )
endforeach

test('lock_purity', files('check_purity.sh'), args: [lock_lib], suite: 'unit')

# Not a test: prints pairs a second and bytes a held lock.
executable(
  'bench_lock',
  files('bench_lock.c'),
  include_directories: root_inc,
  dependencies: [base_dep, lock_dep],
  build_by_default: false,
)

# the CLI
test(
  'cli_text',
  executable(
    'test_cli_text',
    ['test_cli_text.c', cli_text_files],
    dependencies: [client_dep, jansson_dep, unistring_dep, cmocka_dep],
  ),
  suite: 'unit',
)

test(
  'cluster_join',
  executable(
    'test_cluster_join',
    ['test_cluster_join.c', cli_joining_files],
    dependencies: [tls_dep, jansson_dep, cmocka_dep],
  ),
  suite: 'unit',
)

test(
  'open_beneath',
  executable('test_open_beneath', 'test_open_beneath.c', dependencies: [fs_dep, cmocka_dep]),
  suite: 'unit',
)

test(
  'mkstemp_guard',
  executable('test_mkstemp_guard', 'test_mkstemp_guard.c', dependencies: [fs_dep, cmocka_dep]),
  suite: 'unit',
)

test(
  'proxy_permissions',
  executable('test_proxy_permissions', 'test_proxy_permissions.c', dependencies: [fs_dep, cmocka_dep]),
  suite: 'unit',
)

test(
  'cli_health',
  executable(
    'test_cli_health',
    ['test_cli_health.c', cli_health_files, cli_text_files],
    dependencies: [client_dep, jansson_dep, unistring_dep, cmocka_dep],
  ),
  suite: 'unit',
)

test(
  'cli_top',
  executable(
    'test_cli_top',
    ['test_cli_top.c', cli_text_files, cli_top_files],
    dependencies: [client_dep, jansson_dep, unistring_dep, cmocka_dep],
  ),
  suite: 'unit',
)

test(
  'cli_descendants',
  executable(
    'test_cli_descendants',
    ['test_cli_descendants.c', cli_text_files, cli_run_files],
    dependencies: [client_dep, jansson_dep, uv_dep, unistring_dep, cmocka_dep],
  ),
  suite: 'unit',
)

test(
  'cli_run',
  executable(
    'test_cli_run',
    ['test_cli_run.c', cli_text_files, cli_run_files],
    dependencies: [client_dep, jansson_dep, uv_dep, unistring_dep, cmocka_dep],
  ),
  suite: 'unit',
)

test(
  'cli_run_acquire',
  executable(
    'test_cli_run_acquire',
    ['test_cli_run_acquire.c', cli_text_files, cli_acquire_files],
    dependencies: [client_dep, jansson_dep, uv_dep, unistring_dep, cmocka_dep],
  ),
  suite: 'unit',
)

test('cli_help', find_program('test_cli_help.py'), args: [holdfast], suite: 'unit')

# replica: the product's sources with rules that can be switched off
foreach name : ['replica', 'replica_guard', 'replica_members', 'replica_queue']
  test(
    name,
    executable(
      'test_' + name,
      replica_sources,
      files('test_@0@.c'.format(name), 'test_replica_rig.c'),
      c_args: '-DREPLICA_TEST',
      dependencies: [wire_dep, lock_dep, raft_dep, cmocka_dep],
    ),
    suite: 'unit',
    timeout: 120,
  )
endforeach

# auth
auth_test_support = static_library(
  'auth-test-support',
  'made_tokens.c',
  dependencies: [auth_dep, cmocka_dep],
)
foreach name : [
  'authenticator',
  'jwks',
  'jwks_source',
  'jwt',
  'passwords',
  'policy',
  'policy_names',
  'policy_rights',
  'rate',
]
  test(
    name,
    executable(
      'test_' + name,
      'test_@0@.c'.format(name),
      link_with: auth_test_support,
      dependencies: [auth_fetch_dep, cmocka_dep, name == 'jwks_source' ? virtual_time_dep : []],
    ),
    suite: 'unit',
    env: {'MAKE_TOKENS': meson.current_source_dir() / 'make_tokens.py'},
    timeout: 120,
  )
endforeach

# gateway
test(
  'gateway',
  executable(
    'test_gateway',
    ['test_gateway.c', gateway_core_files],
    dependencies: [auth_dep, client_dep, gnutls_dep, cmocka_dep],
  ),
  suite: 'unit',
)
test(
  'gateway_bodies',
  executable(
    'test_gateway_bodies',
    [
      'test_gateway_bodies.c',
      '../../tools/gateway/compat/fleetlock_body.c',
      '../../tools/gateway/config/fleetlock_slots.c',
      '../../tools/gateway/codec/json_write.c',
      '../../tools/gateway/codec/owner_id.c',
      '../../tools/gateway/compat/terraform_lock_info.c',
    ],
    dependencies: [base_dep, gnutls_dep, jansson_dep, cmocka_dep],
  ),
  suite: 'unit',
)
test(
  'gateway_json',
  executable(
    'test_gateway_json',
    [
      'test_gateway_json.c',
      '../../tools/gateway/codec/json_read.c',
      '../../tools/gateway/codec/json_write.c',
      '../../tools/gateway/codec/owner_id.c',
    ],
    dependencies: [base_dep, gnutls_dep, jansson_dep, cmocka_dep],
  ),
  suite: 'unit',
)
test(
  'gateway_options',
  executable(
    'test_gateway_options',
    ['test_gateway_options.c', '../../tools/gateway/config/options.c', gateway_core_files],
    dependencies: [auth_fetch_dep, client_dep, telemetry_otlp_dep, cmocka_dep],
  ),
  suite: 'unit',
)
test(
  'gateway_query',
  executable(
    'test_gateway_query',
    ['test_gateway_query.c', gateway_core_files],
    dependencies: [auth_dep, client_dep, gnutls_dep, cmocka_dep],
  ),
  suite: 'unit',
)

# tls
foreach name : ['tls', 'tls_certs', 'renewal']
  test(
    name,
    executable('test_' + name, 'test_@0@.c'.format(name), dependencies: [tls_dep, cmocka_dep]),
    suite: 'unit',
  )
endforeach

test(
  'record_compat',
  executable(
    'test_record_compat',
    'test_record_compat.c',
    saved_judge_sources,
    dependencies: [fs_dep, saved_pb_dep, cmocka_dep],
  ),
  suite: 'unit',
)

# Whatever people save: policies and PEM.
test(
  'saved_files',
  executable(
    'test_saved_files',
    'test_saved_files.c',
    dependencies: [auth_dep, tls_dep, cmocka_dep],
  ),
  suite: 'unit',
)

# telemetry
test(
  'trace',
  executable('test_trace', 'test_trace.c', dependencies: [wire_dep, cmocka_dep]),
  suite: 'unit',
)
test(
  'audit',
  executable(
    'test_audit',
    'test_audit.c',
    dependencies: [telemetry_audit_dep, cmocka_dep],
    link_args: '-Wl,--wrap=pthread_cond_timedwait',
  ),
  suite: 'unit',
)
test(
  'otlp',
  executable('test_otlp', 'test_otlp.c', dependencies: [telemetry_otlp_dep, cmocka_dep]),
  suite: 'unit',
)
test(
  'span',
  executable('test_span', 'test_span.c', dependencies: [telemetry_otlp_dep, cmocka_dep]),
  suite: 'unit',
)

# The options of each program, and its man page.
foreach name, pair : {
  'holdfast.1': [holdfast, holdfast_page],
  'holdfastd.8': [holdfastd, files('../../packaging/man/holdfastd.8')],
  'holdfast-gateway.8': [holdfast_gateway, files('../../packaging/man/holdfast-gateway.8')],
  'mount.holdfast.8': [mount_holdfast, files('../../packaging/man/mount.holdfast.8')],
}
  test('options_of_' + name, find_program('test_man_options.py'), args: pair, suite: 'unit')
endforeach

test(
  'check',
  find_program('test_check.py'),
  args: [holdfast, holdfastd, holdfast_gateway, mount_holdfast, meson.project_source_root() / 'packaging/conf'],
  suite: 'unit',
)

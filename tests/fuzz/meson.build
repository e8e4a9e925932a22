# The fuzz targets: with libFuzzer where the option `fuzz` is set (tests/fuzz/run does that), else
# as plain programs that run corpus/TARGET.  One block per target.
fuzz_support = files('fail.c', 'stretch.c') + (get_option('fuzz') ? [] : files('main.c'))
fuzz_link_args = get_option('fuzz') ? ['-fsanitize=fuzzer'] : []
fuzz_model = files(
  '../model/compare.c',
  '../model/generate.c',
  '../model/model.c',
  '../model/model_acquire.c',
  '../model/model_directories.c',
  '../model/model_end.c',
  '../model/model_file_ops.c',
  '../model/model_files.c',
  '../model/model_ops.c',
  '../model/model_trees.c',
  '../model/model_wait.c',
  'level5.c',
)
fuzz_json = files('pki.c') + (get_option('fuzz') ? files('json_mutator.c') : [])
fuzz_admin_node = fuzz_json + files(
  '../../raftstore/auth/login.c',
  '../../raftstore/node/member_address.c',
  '../../raftstore/node/node_certificates.c',
  '../../raftstore/node/node_identities.c',
  '../../raftstore/node/node_trust.c',
  '../../raftstore/node/node_users.c',
  'admin_node.c',
  'quiet_io.c',
)
fuzz_admin_deps = [ca_dep, jansson_dep, replica_dep, telemetry_audit_dep, uv_dep]
fuzz_targets = {
  'auth': {
    'sources': [files('auth.c')],
    'dependencies': [token_dep],
  },
  'certificates': {
    'sources': [files('certificates.c'), fuzz_admin_node],
    'dependencies': fuzz_admin_deps,
  },
  'clients': {
    'sources': [
      files('clients.c', 'quiet_io.c', 'stream.c'),
      listener_sources,
      query_sources,
      stream_bind_sources,
    ],
    'dependencies': [auth_dep, replica_dep, telemetry_audit_dep, tls_dep, uv_dep],
  },
  'http': {
    'sources': [
      files('../../raftstore/client/known_members.c', 'head.c', 'http.c'),
      gateway_call_files,
      gateway_core_files,
    ],
    'dependencies': [
      token_dep,
      gnutls_dep,
      jansson_dep,
      microhttpd_dep,
      telemetry_audit_dep,
      tls_dep,
      uv_dep,
      wire_dep,
    ],
  },
  'identities': {
    'sources': [files('identities.c'), fuzz_admin_node],
    'dependencies': fuzz_admin_deps,
  },
  'image': {
    'sources': [files('image.c', 'rows.c'), fuzz_model],
    'dependencies': [store_dep],
  },
  'import': {
    'sources': [files('import.c', 'rows.c'), fuzz_model],
    'dependencies': [base_dep, lock_dep],
  },
  'join': {
    'sources': [
      files(
        '../../tools/cli/setup/cert/cert_files.c',
        '../../tools/cli/setup/cert/cert_rejoin.c',
        '../../tools/cli/setup/join/join_request.c',
        'join.c',
      ),
      fuzz_json,
      cli_joining_files,
    ],
    'dependencies': [ca_dep, jansson_dep, uv_dep, wire_dep],
    'c_args': ['-include', 'tests/fuzz/join_paths.h'],
  },
  'library': {
    'sources': [files('library.c'), client_logic_sources],
    'dependencies': client_deps,
  },
  'lock': {
    'sources': [files('../model/replicas.c', 'level8.c', 'lock.c'), fuzz_model],
    'dependencies': [base_dep, lock_dep],
  },
  'log': {
    'sources': [files('log.c', 'quiet_io.c')],
    'dependencies': [replica_dep],
  },
  'peers': {
    'sources': [files('peers.c', 'stream.c'), peers_sources],
    'dependencies': [net_dep, store_dep, tls_dep, uv_dep],
  },
  'replica': {
    'sources': files('replica.c', 'replica_lies.c', 'replica_node.c'),
    'dependencies': [replica_dep],
  },
  'text': {
    'sources': [files('text.c')],
    'dependencies': [fs_dep, lock_dep, tls_dep],
  },
}
foreach name, t : fuzz_targets
  exe = executable(
    'fuzz_' + name,
    t['sources'],
    fuzz_support,
    dependencies: t['dependencies'],
    c_args: t.get('c_args', []),
    link_args: fuzz_link_args,
  )
  if not get_option('fuzz')
    test(
      'fuzz_' + name,
      exe,
      args: [meson.current_source_dir() / 'corpus' / name],
      suite: ['unit', 'slow'],
      timeout: 120,
    )
  endif
endforeach

# The fuzz targets: with libFuzzer where the option `fuzz` is set (tests/fuzz/run does that), else
# as plain programs that run corpus/TARGET.  One block per target.
fuzz_support = files('fail.c') + (get_option('fuzz') ? [] : files('main.c'))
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
fuzz_targets = {
  'auth': {
    'sources': [files('auth.c')],
    'dependencies': [auth_dep],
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
    'sources': [files('head.c', 'http.c'), gateway_call_files, gateway_core_files],
    'dependencies': [
      auth_fetch_dep,
      gnutls_dep,
      jansson_dep,
      microhttpd_dep,
      telemetry_audit_dep,
      tls_dep,
      uv_dep,
      wire_dep,
    ],
  },
  'image': {
    'sources': [files('image.c', 'rows.c'), fuzz_model],
    'dependencies': [store_dep],
  },
  'import': {
    'sources': [files('import.c', 'rows.c'), fuzz_model],
    'dependencies': [base_dep, lock_dep],
  },
  'library': {
    'sources': [files('library.c'), client_logic_sources],
    'dependencies': client_deps,
  },
  'lock': {
    'sources': [files('../model/replicas.c', 'lock.c'), fuzz_model],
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
    link_args: fuzz_link_args,
  )
  if not get_option('fuzz')
    test(
      'fuzz_' + name,
      exe,
      args: [meson.current_source_dir() / 'corpus' / name],
      suite: 'unit',
      timeout: 120,
    )
  endif
endforeach

# Framed plaintext and TLS connections to clients and peers.
stream_bind_sources = files('bind.c') # The simulator and the fuzzers replace stream.c.
stream_deps = [net_dep, telemetry_audit_dep, tls_dep, wire_dep, uv_dep]
stream_lib = static_library(
  'stream',
  stream_bind_sources,
  files('dial.c', 'stream.c', 'stream_recheck.c', 'stream_write.c'),
  dependencies: stream_deps,
)
stream_dep = declare_dependency(link_with: stream_lib, dependencies: stream_deps)

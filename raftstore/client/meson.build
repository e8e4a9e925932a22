# Crash-recovery records.
resume_pb = custom_target(
  'resume-pb',
  input: 'resume.proto',
  output: ['resume.pb-c.c', 'resume.pb-c.h'],
  command: [
    protoc,
    '--proto_path=@CURRENT_SOURCE_DIR@',
    '--c_out=@OUTDIR@',
    '@INPUT@',
  ],
)
resume_pb_lib = static_library(
  'resume-pb',
  resume_pb,
  dependencies: protobuf_c_dep,
  c_args: ['-Wno-error'], # Generated code.
)
resume_pb_dep = declare_dependency(
  link_with: resume_pb_lib,
  sources: resume_pb[1],
  include_directories: include_directories('.'),
  dependencies: protobuf_c_dep,
)

# Everything except sockets and system timers, which the simulator replaces.
client_logic_sources = files(
  'boot_timer.c',
  'breaker.c',
  'bulkhead.c',
  'client.c',
  'change.c',
  'command.c',
  'command_response.c',
  'command_send.c',
  'command_submit.c',
  'deadline.c',
  'forward.c',
  'lease.c',
  'send_queue.c',
  'metrics.c',
  'open_acquire.c',
  'orphan.c',
  'outage_reason.c',
  'read_quorum.c',
  'save.c',
  'request.c',
  'resume.c',
  'retry_budget.c',
  'route.c',
  'route_liveness.c',
  'route_nodes.c',
  'session.c',
  'stats.c',
  'tracing.c',
  'warm.c',
  'watch.c',
)

client_sources = [
  client_logic_sources,
  files('boot_alarm.c', 'conn.c', 'known_members.c', 'outage.c', 'user_report.c'),
]

client_deps = [jansson_dep, resume_pb_dep, net_dep, wire_dep, tls_dep, telemetry_audit_dep, uv_dep]
client_lib = static_library('client', client_sources, dependencies: client_deps)
client_dep = declare_dependency(link_with: client_lib, dependencies: client_deps)

# holdfast-bench
executable(
  'holdfast-bench',
  files(
    'bench/baseline.c',
    'bench/histogram.c',
    'bench/main.c',
    'bench/mount.c',
    'bench/native.c',
    'bench/processes.c',
    'bench/report.c',
  ),
  dependencies: [client_dep, raft_dep, uv_dep, cc.find_library('m')],
  build_by_default: get_option('tests'),
)
subdir('bench/peers_load')

# holdfast
cli_health_files = files('cli/health.c')
cli_text_files = files('cli/cells.c', 'cli/text.c')
cli_top_files = files('cli/board.c', 'cli/keys.c', 'cli/top_picture.c', 'cli/top_view.c')
cli_joining_files = files('cli/admission.c', 'cli/invitation.c', 'cli/join_word.c')
cli_name_files = files('cli/connect.c', 'cli/lock_name.c')
cli_run_files = [cli_name_files, files('cli/child.c', 'cli/descendants.c', 'cli/pgoptions.c', 'cli/place.c')]
cli_acquire_files = files('cli/run_acquire.c')
holdfast = executable(
  'holdfast',
  files(
    'cli/cert.c',
    'cli/cluster_change.c',
    'cli/cluster_create.c',
    'cli/cluster_invite.c',
    'cli/cluster_join.c',
    'cli/cluster_serve.c',
    'cli/cluster_take_over.c',
    'cli/commands.c',
    'cli/completion.c',
    'cli/doctor.c',
    'cli/doctor_cluster.c',
    'cli/doctor_host.c',
    'cli/doctor_mounts.c',
    'cli/doctor_options.c',
    'cli/doctor_probe.c',
    'cli/events.c',
    'cli/failure.c',
    'cli/files.c',
    'cli/follow.c',
    'cli/help.c',
    'cli/level.c',
    'cli/lock_json.c',
    'cli/locks.c',
    'cli/machine.c',
    'cli/machine_data.c',
    'cli/machine_mount.c',
    'cli/machine_node.c',
    'cli/main.c',
    'cli/member_check.c',
    'cli/members.c',
    'cli/outflow.c',
    'cli/outlook.c',
    'cli/policy.c',
    'cli/request.c',
    'cli/run.c',
    'cli/run_above.c',
    'cli/run_hold.c',
    'cli/run_waiting.c',
    'cli/snapshot.c',
    'cli/status.c',
    'cli/status_quotas.c',
    'cli/suggest.c',
    'cli/survey.c',
    'cli/terminal.c',
    'cli/top.c',
    'cli/tracing.c',
    'cli/walk.c',
  ),
  cli_acquire_files,
  cli_health_files,
  cli_joining_files,
  cli_text_files,
  cli_top_files,
  cli_run_files,
  dependencies: [auth_dep, client_dep, jansson_dep, telemetry_otlp_dep, uv_dep],
  install: true,
)

subdir('gateway')

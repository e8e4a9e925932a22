# What records of the mount's state hold.
saved_pb = custom_target(
  'saved-pb',
  input: ['saved.proto', 'saved_locks.proto'],
  output: ['saved.pb-c.c', 'saved_locks.pb-c.c', 'saved.pb-c.h', 'saved_locks.pb-c.h'],
  command: [
    protoc_c,
    '--proto_path=@CURRENT_SOURCE_DIR@',
    '--c_out=@OUTDIR@',
    '@INPUT@',
  ],
)
saved_pb_lib = static_library(
  'saved-pb',
  saved_pb,
  dependencies: protobuf_c_dep,
  c_args: ['-Wno-error'], # Generated code is not ours to mend.
)
saved_pb_dep = declare_dependency(
  link_with: saved_pb_lib,
  sources: [saved_pb[2], saved_pb[3]],
  include_directories: include_directories('.'),
  dependencies: protobuf_c_dep,
)

# What the unit tests need, without libfuse's loop.
fs_pure_sources = files(
  'aside.c',
  'byte_ranges.c',
  'errno_table.c',
  'event_log.c',
  'fuse_stats.c',
  'lineage.c',
  'lock_text.c',
  'mount_call.c',
  'name_search.c',
  'options.c',
  'options_file.c',
  'options_rows.c',
  'owner.c',
  'path.c',
  'relay_rules.c',
  'saved.c',
  'saved_check.c',
  'written_command.c',
)
fs_lib = static_library(
  'fs',
  [fs_pure_sources, files('open_files.c', 'process.c')],
  dependencies: [auth_dep, telemetry_audit_dep, wire_dep],
)
fs_dep = declare_dependency(
  link_with: fs_lib,
  dependencies: [auth_dep, telemetry_audit_dep, wire_dep],
)

# What a mount does, but for the kernel's channel, /proc, threads, and the daemon around it.
fs_logic_sources = files(
  'attr.c',
  'cluster.c',
  'dir_handle.c',
  'file_change.c',
  'file_create.c',
    'file_ops.c',
    'permission.c',
    'target.c',
  'frozen.c',
  'fs.c',
  'fuse_request.c',
  'half_done.c',
  'handle.c',
  'handle_saved.c',
  'inflight.c',
  'late_answer.c',
  'inherited.c',
  'inode.c',
  'inode_saved.c',
  'lease_acquire.c',
  'lease_change.c',
  'lease_keeper.c',
  'lease_renamed.c',
  'lease_saved.c',
  'leases.c',
  'lock_beside.c',
  'lock_leftover.c',
  'lock_lost.c',
  'lock_recheck.c',
  'lock_file.c',
    'locker.c',
  'locker_saved.c',
  'locking.c',
  'locking_inquiry.c',
  'locking_orphan.c',
  'locking_release.c',
  'locking_request.c',
  'locking_saved.c',
  'mount_life.c',
  'notifier_answers.c',
  'ops_change.c',
  'ops_dir.c',
  'ops_io.c',
  'ops_link.c',
  'ops_lock.c',
  'ops_lookup.c',
  'ops_open.c',
  'ops_poll.c',
  'ops_readdir.c',
  'ops_refused.c',
  'ops_rename.c',
  'ops_statfs.c',
  'ops_symlink.c',
  'ops_xattr.c',
  'path_events.c',
  'poller.c',
  'restore.c',
  'user_rate.c',
  'root.c',
  'snapshot.c',
  'snapshot_open.c',
  'tree_lock.c',
  'watchers.c',
  'watchers_directory.c',
)

# The socket for programs of this host.
fs_relay_sources = files(
  'relay.c',
  'relay_answer.c',
  'relay_check.c',
  'relay_link.c',
  'relay_place.c',
  'relay_request.c',
)

saved_judge_sources = files('saved_judge.c')

mount_holdfast = executable(
  'mount.holdfast',
  fs_logic_sources,
  saved_judge_sources,
  fs_relay_sources,
  files(
    'channel.c',
    'check.c',
    'control.c',
    'control_ask.c',
    'control_events.c',
    'control_file.c',
    'control_locks.c',
    'control_metrics.c',
    'control_saved.c',
    'daemon.c',
    'handover.c',
    'host.c',
    'keeper.c',
    'keeper_link.c',
    'main.c',
    'mount_point.c',
    'cached_size.c',
    'notifier.c',
    'overheard.c',
    'signals.c',
    'succession.c',
  ),
  dependencies: [
    fs_dep,
    saved_pb_dep,
    client_dep,
    node_dep,
    telemetry_dep,
    telemetry_otlp_dep,
    fuse_dep,
    uv_dep,
  ],
  install: true,
  install_dir: get_option('sbindir'),
)

# What mount(8) looks for when /proc/mounts is copied into fstab, where the type is fuse.holdfast.
install_symlink(
  'mount.fuse.holdfast',
  install_dir: get_option('sbindir'),
  pointing_to: 'mount.holdfast',
)

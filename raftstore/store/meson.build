# Disk: SQLite databases and the threads that write them.
store_deps = [replica_dep, sqlite_dep, threads_dep, uv_dep, zlib_dep]
store_lib = static_library(
  'store',
  files(
    'snapshot_file.c',
    'snapshot_file_read.c',
    'snapshot_rows.c',
    'snapshot_shadow.c',
    'store.c',
    'store_files.c',
    'store_maintenance.c',
    'store_load.c',
    'store_log.c',
    'store_meta.c',
    'store_sql.c',
    'store_wal.c',
    'store_writer.c',
    'wakeup.c',
  ),
  dependencies: store_deps,
)
store_dep = declare_dependency(link_with: store_lib, dependencies: store_deps)

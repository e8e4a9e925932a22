# The history of holds: a SQLite database and the thread that owns it.
history_lib = static_library(
  'history',
  files(
    'admit.c',
    'database.c',
    'filter.c',
    'history.c',
    'job_series.c',
    'jobs.c',
    'outages.c',
    'ranking.c',
    'record.c',
    'recorder.c',
    'retention.c',
    'search.c',
    'summary.c',
    'wall_clock.c',
  ),
  dependencies: store_dep,
)
history_dep = declare_dependency(link_with: history_lib, dependencies: store_dep)

model_exe = executable(
  'model',
  files(
    'compare.c',
    'generate.c',
    'main.c',
    'model.c',
    'model_acquire.c',
    'model_directories.c',
    'model_end.c',
    'model_file_ops.c',
    'model_files.c',
    'model_ops.c',
    'model_trees.c',
    'model_wait.c',
  ),
  include_directories: root_inc,
  dependencies: [base_dep, lock_dep],
)
test('model-quick', model_exe, args: ['--seeds', '501-520', '--commands', '4000'], suite: 'model')
test(
  'model',
  model_exe,
  args: ['--seeds', '1-500', '--commands', '4000'],
  suite: ['model', 'slow'],
  priority: 15,
  timeout: 300,
)

test(
  'model_identity',
  executable(
    'model_identity',
    files(
      'identity/clients.c',
      'identity/lapsed.c',
      'identity/main.c',
      'identity/oracle.c',
      'identity/state.c',
      'replicas.c',
    ),
    include_directories: root_inc,
    dependencies: [base_dep, lock_dep],
  ),
  args: ['1', '330', '1000'],
  suite: ['model', 'slow'],
  timeout: 300,
)

test(
  'model_stop_holds',
  executable(
    'model_stop_holds',
    files('identity/clients.c', 'identity/state.c', 'replicas.c', 'stop_holds.c'),
    include_directories: root_inc,
    dependencies: [base_dep, lock_dep],
  ),
  args: ['1', '200', '1000'],
  suite: ['model', 'slow'],
  timeout: 300,
)

test(
  'model_fairness',
  executable(
    'model_fairness',
    files('fairness/jobs.c', 'fairness/main.c', 'fairness/oracle.c', 'replicas.c'),
    include_directories: root_inc,
    dependencies: [base_dep, lock_dep],
  ),
  args: ['1', '1000'],
  suite: ['model', 'slow'],
  timeout: 300,
)

test(
  'model_lease_sets',
  executable(
    'model_lease_sets',
    files('lease_sets.c', 'replicas.c'),
    include_directories: root_inc,
    dependencies: [base_dep, lock_dep],
  ),
  suite: ['model', 'slow'],
  timeout: 300,
)

test(
  'model_short_sessions',
  executable(
    'model_short_sessions',
    files('short_sessions.c', 'replicas.c'),
    include_directories: root_inc,
    dependencies: [base_dep, lock_dep],
  ),
  suite: ['model', 'slow'],
  timeout: 300,
)

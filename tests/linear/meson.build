# The checker of histories, and what tests/chaos and tests/soak run.
executable(
  'linear_worker',
  files('changing_names.c', 'small_files.c', 'styles.c', 'try_flock.c', 'worker.c'),
  dependencies: [base_dep],
)
executable('linear_network', files('network.c'), dependencies: [base_dep])
shared_library(
  'clockio',
  files('clock.c'),
  name_prefix: '',
  dependencies: [cc.find_library('dl', required: false), threads_dep],
  override_options: ['b_sanitize=none'], # It is loaded before a sanitizer's own library.
)
# These tests use no compiled code, so one build configuration is enough.
if get_option('b_sanitize') == 'none'
  test('linear', find_program('test_linear.py'), suite: ['unit', 'slow'], priority: 10, timeout: 300)
  test('file_model', find_program('test_file_model.py'), suite: 'unit')
  test('logins', find_program('test_logins.py'), suite: 'unit')
  test('soak_teams', find_program('test_teams.py'), suite: 'unit')
endif

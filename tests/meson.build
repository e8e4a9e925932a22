subdir('unit')
subdir('model')
subdir('sim')
subdir('e2e')
subdir('linear')

# The alert rules, and when they fire.
promtool = find_program('promtool')
alert_rules = files('../packaging/prometheus/holdfast.rules.yml')
test('alert_rules', promtool, args: ['check', 'rules', alert_rules], suite: 'unit')
test(
  'alerts',
  promtool,
  args: ['test', 'rules', files('interop/prometheus/rules.test.yml', 'interop/prometheus/slow.test.yml')],
  suite: 'unit',
  timeout: 120,
)
test(
  'alert_annotations',
  find_program('interop/prometheus/test_annotations.py'),
  args: [alert_rules, meson.project_source_root()],
  suite: 'unit',
)
subdir('fuzz')

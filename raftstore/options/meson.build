options_lib = static_library(
  'options',
  files(
    'config_file.c',
    'option_check.c',
    'option_reader.c',
    'option_table.c',
    'option_value.c',
  ),
  dependencies: base_dep,
)
options_dep = declare_dependency(link_with: options_lib, dependencies: base_dep)

holdfast_pb = custom_target(
  'holdfast-pb',
  input: 'holdfast.proto',
  output: ['holdfast.pb-c.c', 'holdfast.pb-c.h'],
  command: [
    protoc,
    '--proto_path=@CURRENT_SOURCE_DIR@',
    '--c_out=@OUTDIR@',
    '@INPUT@',
  ],
)
pb_lib = static_library(
  'holdfast-pb',
  holdfast_pb,
  dependencies: protobuf_c_dep,
  c_args: ['-Wno-error'], # Warnings in generated code must not fail the build.
)
wire_lib = static_library(
  'wire',
  files(
    'event_line.c',
    'frame.c',
    'holder.c',
    'level.c',
    'message_read.c',
    'message_write.c',
    'pack.c',
    'quota.c',
    'trace.c',
  ),
  holdfast_pb[1],
  include_directories: root_inc,
  dependencies: [base_dep, protobuf_c_dep],
)
wire_dep = declare_dependency(
  link_with: [wire_lib, pb_lib],
  sources: holdfast_pb[1],
  include_directories: [root_inc, include_directories('.')],
  dependencies: [base_dep, protobuf_c_dep],
)

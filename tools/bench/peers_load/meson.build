# peers-load: a missing client library disables only its service.
load_files = files(
  '../holdfast_bench/histogram.c',
  '../holdfast_bench/processes.c',
  'connect.c',
  'disk.c',
  'driver.c',
  'fibers.c',
  'http.c',
  'lock_files.c',
  'main.c',
  'native.c',
)
load_args = []
load_deps = [client_dep, threads_dep, uv_dep, cc.find_library('m')]

nghttp2_dep = dependency('libnghttp2', required: false)
if nghttp2_dep.found()
  etcd_pb = custom_target(
    'etcd-pb',
    input: 'etcd.proto',
    output: ['etcd.pb-c.c', 'etcd.pb-c.h'],
    command: [protoc, '--proto_path=@CURRENT_SOURCE_DIR@', '--c_out=@OUTDIR@', '@INPUT@'],
  )
  etcd_pb_lib = static_library(
    'etcd-pb',
    etcd_pb,
    dependencies: protobuf_c_dep,
    c_args: ['-Wno-error'], # Tolerate warnings in generated code.
  )
  load_files += [files('etcd.c', 'grpc.c'), etcd_pb[1]]
  load_args += '-DLOAD_ETCD'
  load_deps += [nghttp2_dep, protobuf_c_dep, declare_dependency(link_with: etcd_pb_lib)]
endif

# Meson caches a failed has_header() across reconfigurations, so it would miss a library that is installed later.
zookeeper_header = run_command(
  cc.cmd_array(), get_option('c_args'), '-fsyntax-only', '-include', 'zookeeper/zookeeper.h', '-xc', '/dev/null',
  check: false,
)
zookeeper_dep = dependency('', required: false)
if zookeeper_header.returncode() == 0
  zookeeper_dep = cc.find_library('zookeeper_st', required: false)
endif
if zookeeper_dep.found()
  load_files += files('zookeeper.c')
  load_args += '-DLOAD_ZOOKEEPER'
  load_deps += zookeeper_dep
endif

hiredis_dep = dependency('hiredis', required: false)
if hiredis_dep.found()
  load_files += files('redlock.c')
  load_args += '-DLOAD_REDLOCK'
  load_deps += hiredis_dep
endif

executable(
  'peers-load',
  load_files,
  c_args: load_args,
  dependencies: load_deps,
  build_by_default: get_option('tests'),
)

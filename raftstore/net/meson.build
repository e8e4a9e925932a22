# DNS resolution and outgoing TCP connections.
net_deps = [base_dep, threads_dep, uv_dep]
net_lib = static_library('net', files('resolver.c', 'connect.c'), dependencies: net_deps)
net_dep = declare_dependency(link_with: net_lib, dependencies: net_deps)

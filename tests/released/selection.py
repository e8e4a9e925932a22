"""Which tests of the releases old_tests.py runs.

A name is a case ("cli" is case_cli.py) or a module of mount tests ("fs_acquire").  Tests are grouped by the
programs that come from the release: None (no program), "nodes" or "clients".
"""

# The tests of --short.  They do not depend on the speed of the machine, download nothing, and need no large package.
SHORT = {
    "0.1.0": {
        None: "fs_acquire fs_authority fs_commands fs_idioms fs_refused by_token cli http policy",
        "nodes": "by_token cli http",
        "clients": "by_token cli http",
    },
    "0.2.0": {
        None: "fs_acquire fs_authority fs_commands fs_files fs_idioms fs_option_files fs_refused fs_trees "
              "by_token cli config_files http policy state_locks trees",
        "nodes": "by_token cli http state_locks trees",
        "clients": "by_token cli http state_locks trees",
    },
    "0.3.0": {
        None: "fs_acquire fs_authority fs_commands fs_files fs_idioms fs_only_files fs_option_files fs_own_lookup "
              "fs_refused fs_trees grant_visibility identity_contents identity_directories identity_leases "
              "identity_locks level_under_flock persist",
        "nodes": "grant_visibility identity_contents identity_directories identity_leases identity_locks",
        "clients": "grant_visibility identity_contents identity_directories identity_leases identity_locks",
    },
    "0.4.0": {
        None: "fs_atomic_calls fs_deadlock fs_waiter_identity deny_above holder_hosts http_notes http_private "
              "long_queue permissions",
        "nodes": "holder_hosts http_notes",
        "clients": "holder_hosts http_notes",
    },
    "0.5.0": {
        None: "fs_commands fs_error_causes fs_files fs_splice http_count http_wait name_descriptors",
        "nodes": "http_count name_descriptors",
        "clients": "http_count name_descriptors",
    },
    "0.6.0": {
        None: "fs_acquire fs_authority fs_commands fs_error_causes fs_files fs_idioms fs_lines fs_pinned_leases "
              "fs_refused fs_run_late_loss by_token cli history http http_count http_wait mount_deadly "
              "name_descriptors policy run_at_least",
        "nodes": "cli history http_count name_descriptors",
        "clients": "cli history http_count name_descriptors",
    },
    "0.7.0": {
        None: "fs_acquire fs_authority fs_commands fs_error_causes fs_files fs_idioms fs_keep fs_lines fs_loss_log "
              "fs_lost_jobs fs_pinned_leases fs_refused fs_run_late_loss fs_succession by_token cli history http "
              "http_count http_wait mount_deadly name_descriptors policy run_at_least",
        "nodes": "cli history http_count name_descriptors",
        "clients": "cli history http_count name_descriptors",
    },
    "0.8.0": {
        None: "fs_acquire fs_authority fs_commands fs_error_causes fs_files fs_idioms fs_keep fs_lines fs_loss_log "
              "fs_lost_jobs fs_pinned_leases fs_refused fs_run_late_loss fs_succession fs_wait_access "
              "fs_wait_descriptor fs_wait_mounts fs_wait_names fs_wait_queue by_token cli cli_wait_dirs history http "
              "http_count http_wait mount_deadly name_descriptors policy run_at_least",
        "nodes": "fs_wait_names cli history http_count name_descriptors",
        "clients": "cli history http_count name_descriptors",
    },
    "0.9.0": {
        None: "fs_acquire fs_authority fs_commands fs_error_causes fs_files fs_idioms fs_keep fs_lines fs_loss_log "
              "fs_lost_jobs fs_pinned_leases fs_refused fs_run_late_loss fs_succession fs_try_flock fs_wait_access "
              "fs_wait_descriptor fs_wait_mounts fs_wait_names fs_wait_queue fs_wait_release fs_wait_token by_token "
              "cli cli_wait_dirs history http http_count http_wait mount_deadly name_descriptors policy run_at_least",
        "nodes": "fs_wait_names cli history http_count name_descriptors",
        "clients": "cli history http_count name_descriptors",
    },
}

# Tests in those modules that --short leaves out, because they race with a TTL or a sleep of less than a second.
REAL_TIME = {
    "fs_authority": "test_old_script_after_loss",
    "fs_commands": "test_keep test_keep_then_release",
    "fs_idioms": "test_mkdir_lease test_rename_kept test_waiter_and_rename",
}

# A full run repeats these with mixed clusters, in addition to those of SHORT.
MIXED = "flock run"

# Tests that run only when they are named.  The current version of each runs in its own tier.
EXCLUDED = {
    "they test the manual or the SQL files of the release's checkout":
        "advised_options balancers compromised_node examples fencing installed_manual manual_cluster "
        "packaged_commands pages postgresql restore_lost_hosts run_recipes s3 scheduled_cron snippets testing_guide "
        "works_with_jobs works_with_libraries works_with_limits works_with_services",
    "they install the release's own build with meson":
        "advice ca_expired cert_origin cert_recovery cert_renewal cert_revoke cert_serials client_packages create "
        "fleet_reboots gateway_join join join_identities join_protect mount_restart mount_unit power_cut region "
        "region_back region_lost scheduled_timer services setup",
    "they test the dependency installer or a release script of the release's checkout":
        "deps go_module",
    "they are the release's own compatibility tests":
        "identity_versions mixed_mounts mount_live_upgrade mount_old_node mount_packaged stop_upgrade stored "
        "tree_file_level upgrade wait_dir_versions",
    "they test name grants and detached calls, two speed mechanisms that 0.4.0 removed":
        "dir_names fs_detach fs_dir_names",
    "they test the release's benchmark and chaos tools, or measure the machine":
        "bench chaos_notices handoff http_load peers stall stall_rows",
    "they depend on the markup of the web UI, which is not a stable interface":
        "ui ui_many ui_trouble",
}

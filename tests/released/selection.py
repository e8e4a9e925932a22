"""Which tests of the previous release old_tests.py runs.

A name is a case ("cli" is case_cli.py), a module of mount tests ("fs_acquire") or one test of a module
("fs_commands.test_keep").
"""

# The tests of --short, by the programs that come from the release: None (no program), "nodes" or "clients".
# They do not depend on the speed of the machine, download nothing, and need no large package.
SHORT = {
    None: "fs_acquire fs_authority fs_commands fs_error_causes fs_files fs_idioms fs_lines fs_loss_log fs_lost_jobs "
          "fs_pinned_leases fs_refused fs_run_late_loss fs_succession fs_try_flock fs_wait_access fs_wait_descriptor "
          "fs_wait_mounts fs_wait_names fs_wait_queue fs_wait_release fs_wait_token by_token cli cli_wait_dirs history "
          "http http_count http_wait mount_deadly name_descriptors policy run_at_least user_races",
    "nodes": "fs_wait_names cli history http_count name_descriptors",
    "clients": "cli history http_count name_descriptors",
}

# Tests of those modules that --short leaves out, because they race with a TTL or a sleep of less than a second.
REAL_TIME = ("fs_authority.test_old_script_after_loss fs_commands.test_keep fs_commands.test_keep_then_release "
             "fs_idioms.test_mkdir_lease fs_idioms.test_rename_kept fs_idioms.test_waiter_and_rename")

# A full run repeats these with mixed clusters, in addition to those of SHORT.
MIXED = "flock run"

# Tests that run only when they are named.  If a test has a current version, that one runs in its own tier.
EXCLUDED = {
    "they need a program older than 1.0.0 or a feature level below 10":
        "break_user cert_recovery cert_revoke client_java_released descriptor_upgrade handoff_versions holders "
        "http_all http_any identity_versions job_metrics_upgrade level level_under_flock mixed_clients mixed_mounts "
        "mount_live_upgrade mount_old_node old_gateways stop_upgrade stored_backup tree_file_level "
        "unused_names_upgrade upgrade user users_old_hosts wait_dir_versions fs_lock_by_path "
        "fs_error_causes.test_holder_touches_a_descriptor_of_a_lease_below_level_2 "
        "fs_error_causes.test_holder_writes_a_note_after_unlocking_its_latest_range_below_level_2 "
        "fs_error_causes.test_rename_leaves_a_lock_at_its_name_after_the_removal_of_a_linked_file "
        "fs_lease_replacement.test_lock_replaces_a_live_lease_below_level_7 "
        "fs_lease_replacement.test_creator_learns_of_a_break_during_flock_below_level_7 "
        "fs_lease_replacement.test_creator_does_not_share_the_name_with_its_successor_below_level_7 "
        "fs_lease_replacement.test_creator_does_not_wait_behind_its_successor "
        "fs_lease_replacement.test_holder_that_waits_through_another_descriptor_learns_of_the_loss_and_gets_the_lock "
        "fs_outdated_paths.test_rename_leaves_a_waiter_through_a_removed_file_at_its_name",
    "they act as a program older than 1.0.0, by sending a hello without a feature level":
        "command_line garbage node_trust tls_refused tls_strangers",
    "they test the manual or the lists of public names in the release's checkout":
        "advised_options compromised_node examples installed_manual manual_cluster packaged_commands pages "
        "public_name_lists public_names restore_lost_hosts run_recipes site testing_guide",
    "they install the release's own build with meson":
        "advice ca_expired cert_origin cert_renewal cert_serials client_packages fleet_reboots gateway_join join "
        "join_identities join_protect power_cut region region_back region_lost setup",
    "they test the dependency installer or a release script of the release's checkout":
        "deps go_module",
    "its model rejects the busy result of a non-blocking flock of a removed file, with the text of any violation":
        "concurrent",
    "they wait for the lookup with which the daemon evicts a name, which it needs only before Linux 6.18":
        "fs_only_files.test_lock_directory_of_another_mount_works_as_cwd fs_reopen.test_open_name_keeps_its_path "
        "fs_unmount",
    "their own process loses a lock on a mount with lost=, which now sends SIGKILL after that signal":
        "fs_lost_once fs_lease_replacement.test_refused_call_does_not_revive_a_lease_that_another_client_has_released "
        "fs_command_order.test_creator_learns_of_a_lease_that_ends_during_flock "
        "fs_command_order.test_holder_is_signalled_if_its_lease_expires_during_its_flock "
        "fs_command_order.test_loss_is_not_reported_again_to_a_holder_that_knows_of_it",
    "it locks by rename, which now saves a file, and then waits forever for the event of a renamed lock":
        "json",
    "the current version opens the same archives":
        "stored",
    "they expect a guess that 2.0.0 does not make, such as the name that a mistyped option resembles":
        "config_files saved_files",
    "their collector accepts spans only in JSON, and 2.0.0 exports only protobuf":
        "secrets trace",
    "they test the release's benchmark and chaos tools, or measure the machine":
        "bench chaos_notices handoff http_load stall stall_rows",
}

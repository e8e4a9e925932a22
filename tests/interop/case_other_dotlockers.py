"""Programs that lock with link(2) or O_EXCL exclude each other on default mounts, for longer than the TTL."""
# seconds: 35
# sanitized: no
from cluster import run_case
from works_with import Program, try_program, two_hosts

RUBY = """ruby -rlockfile -e 'Lockfile.new("/locks/report.lock", retries: 0) { system "work" }'"""
# postlock(1) delays its start while main.cf is new.
POSTFIX = """touch /locks/mailbox; mkdir -p postfix
printf 'mail_owner=daemon\\nsetgid_group=mail\\ndeliver_lock_attempts=1\\n' >postfix/main.cf
touch -d yesterday postfix/main.cf"""
PROGRAMS = [
    Program("Ruby's lockfile", RUBY),
    Program("postlock", "postlock -c /root/postfix -l dotlock /locks/mailbox work", refused=75, before=POSTFIX),
    Program("mutt_dotlock", "mutt_dotlock -r 0 /locks/mailbox && { work; mutt_dotlock -u /locks/mailbox; }", refused=3,
            before="touch /locks/mailbox"),
]


def main(t):
    with two_hosts(t) as hosts:
        for program in PROGRAMS:
            try_program(program, hosts, "", "/brief")


if __name__ == "__main__":
    run_case(main)

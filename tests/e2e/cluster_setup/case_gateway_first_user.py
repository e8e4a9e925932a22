#!/usr/bin/python3
"""A gateway's join creates the unconfined user `app` only if the cluster confirms that it has no users."""
# seconds: 20
# sanitized: no
from advice import Operator
from cluster import check, equal, run_case
from host_users import acquire, expect_status, new_login
from machines import Machines

CONF = "/etc/holdfast/gateway.conf"
PASSWORDS = "/etc/holdfast/passwords"
STATE = f"cat {CONF} {PASSWORDS} /etc/holdfast/gateway-policy.json /run/holdfast-gateway.pid"


def app_is_created_without_users_and_can_be_removed(op):
    op.type("a", "holdfast user add gone --path gone && holdfast user remove gone")
    join = op.invite("gateway first")
    app = "{user}:{password}".format(**op.ask("cluster join", "first", join))
    check(PASSWORDS in op.type("first", join), "the join does not explain how to remove app")
    pay = new_login(op, "a", "add pay --path pay")
    expect_status(op, "first", app, "other", 200)
    op.type("first", f"sed -i '/^app:/d' {PASSWORDS} && systemctl reload holdfast-gateway")
    expect_status(op, "first", app, "other", 401)
    op.type("first", f"{join} && systemctl restart holdfast-gateway")
    expect_status(op, "first", pay, "pay", 200)
    equal(op.type("first", f"cat {PASSWORDS}"), "", "the local users after a repeated join")
    return pay


def no_login_is_created_in_a_cluster_with_users(op, pay):
    join = op.invite("gateway second")
    output = op.type("second", join)
    check("holdfast user add" in output and "app" not in output and "warning" not in output, output)
    expect_status(op, "second", pay, "pay", 200)
    equal(acquire(op, "second", pay, "other"), 403, "status outside the user's paths")
    equal(op.type("second", f"cat {PASSWORDS}"), "", "the local users")

    before = op.type("second", STATE)
    op.type("a", "holdfast user remove pay")
    result = op.ask("cluster join", "second", join)
    check(not result["changed"] and "user" not in result and "password" not in result, f"a repeated join: {result}")
    equal(op.type("second", STATE), before, "files and process after a repeated join")


def first_local_user_needs_no_restart(op):
    pid = op.type("second", "cat /run/holdfast-gateway.pid")
    login = op.type("second", "holdfast gateway add-user ann").strip()
    equal(acquire(op, "second", login, "any"), 200, "status of the local user")
    equal(op.type("second", "cat /run/holdfast-gateway.pid"), pid, "the gateway's process")
    op.refused("second", f"runuser -u nobody -- cat {PASSWORDS}", 1, "Permission denied")


def join_warns_if_it_cannot_read_the_users(op):
    op.type("third", f"mkdir -p /etc/holdfast && echo 'cluster a:7109' >{CONF}")  # No node listens there.
    output = op.type("third", op.invite("gateway third") + " --timeout 3s")
    check("'app' was not created" in output and "add-user app" in output, output)
    equal(op.type("third", f"cat {PASSWORDS}"), "", "the local users")


def main(t):
    with Machines(t, ["a", "first", "second", "third"]) as machines:
        op = Operator(t, machines)
        op.type("a", "holdfast cluster create")
        pay = app_is_created_without_users_and_can_be_removed(op)
        no_login_is_created_in_a_cluster_with_users(op, pay)
        first_local_user_needs_no_restart(op)
        join_warns_if_it_cannot_read_the_users(op)


run_case(main)

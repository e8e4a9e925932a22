"""A poll brings a grant only from a new gateway at feature level 10.  Gateways of 0.9.0 accept its release."""
# seconds: 10
# released: yes
import released
from cluster import Cluster, Test, equal, run_case
from gateway import PATIENT, Gateway
from history_records import make_leader
from http_handoffs import grant_of, hand_over, release_and_close_ticket


def check_handoffs(old: Cluster, new: Cluster, step: str, has_grant: bool) -> None:
    """Wait at each version of the gateway, and release at each."""
    gateways = {name: Gateway(c, f"{step}-{name}", PATIENT).wait_ready() for name, c in (("old", old), ("new", new))}
    for waits_at, g in gateways.items():
        for releases_at, other in gateways.items():
            name = f"{step}-{waits_at}-{releases_at}"
            grant = grant_of(hand_over(g, name))
            token = new.cli_json("show", name)["holds"][0]["token"]
            equal(grant and grant["token"], token if has_grant and waits_at == "new" else None, f"the grant of {name}")
            release_and_close_ticket(other, name, token)
    new.wait_digests_equal()
    for g in gateways.values():
        g.process.shut_down()


def main(t: Test) -> None:
    new = t.cluster(3)
    old = released.with_programs(new, released.programs(released.RELEASES["0.9.0"]))

    def upgrade(*numbers: int) -> None:
        for number in numbers:
            new.nodes[number].process.shut_down()
            released.start_node(new, new.nodes[number]).wait_ready()
        new.wait_leader()

    for node in new.nodes.values():
        released.start_node(old, node)
    old.wait_leader()
    released.wait_newest_level(old)
    check_handoffs(old, new, "released", False)
    upgrade(1, 2)
    make_leader(new, new.nodes[1])
    check_handoffs(old, new, "mixed", False)
    upgrade(3)
    released.release_level(new)
    released.wait_newest_level(new)
    check_handoffs(old, new, "upgraded", True)


if __name__ == "__main__":
    run_case(main)

#!/usr/bin/python3
"""Doctor's remedy renews a certificate.  A gateway's renewals have new serial numbers that one CRL entry covers."""
# seconds: 20
# sanitized: no
from advice import Operator
from cluster import equal, run_case
from host_certificates import CA, OPENSSL_CA
from machines import Machines


def remedy_renews_expiring_certificate(op):
    directory = "/etc/holdfast/tls-mount"
    op.type("a", f"systemctl stop holdfast-renew; openssl req -new -key {directory}/tls.key -subj /CN=old "
                 "-addext subjectAltName=URI:holdfast:mount/a -out /root/old.csr")
    op.type("a", OPENSSL_CA + f"-in /root/old.csr -notext -out {directory}/tls.crt -startdate 20200101000000Z -days 3")
    op.repair("a", "certificate-ends")


def crl_entry_covers_all_renewals(op):
    for name in ("original", "renewed", "valid"):
        op.type("a", f"holdfast cert {CA} gateway/{name}=localhost && cp -rL {CA}/gateway-{name} {name}0")
        for n in (1, 2):
            op.type("a", f"cp -rL {name}{n - 1} {name}{n} && holdfast --tls {name}{n} cert renew")
        serials = {op.type("a", f"openssl x509 -in {name}{n}/tls.crt -noout -serial") for n in range(3)}
        equal(len(serials), 3, "number of distinct serial numbers")
    for directory in ("original0", "renewed1"):
        op.type("a", OPENSSL_CA + f"-revoke /root/{directory}/tls.crt")
    op.type("a", OPENSSL_CA + "-gencrl -crldays 30 -out /etc/holdfast/tls/ca.crl && systemctl reload holdfastd")
    ls = "holdfast ls --cluster a:7100 --tls"
    op.type("a", f"while {ls} original0; do sleep 0.1; done")
    for n in range(3):
        op.type("a", f"{ls} valid{n} --timeout 60s")
        for name in ("original", "renewed"):
            op.type("a", f"! {ls} {name}{n} --timeout 2s")


def main(t):
    with Machines(t, ["a"]) as machines:
        op = Operator(t, machines)
        op.set_up("a", "holdfast cluster create")
        remedy_renews_expiring_certificate(op)
        crl_entry_covers_all_renewals(op)


if __name__ == "__main__":
    run_case(main)

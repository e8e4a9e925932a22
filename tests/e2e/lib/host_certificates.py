"""List and expire the certificates of simulated hosts."""


CA = "/etc/holdfast/ca"
AUTHORITY = "/etc/holdfast/tls/authority.json"
OPENSSL_CA = f"""cd {CA}; touch index.txt
printf '[ca]\\ndatabase = index.txt\\nnew_certs_dir = /tmp\\nrand_serial = yes\\nunique_subject = no\\n' >ca.cnf
printf 'copy_extensions = copy\\npolicy = any\\n[any]\\ncommonName = supplied\\n' >>ca.cnf
openssl ca -batch -config ca.cnf -name ca -cert ca.crt -keyfile ca.key -md sha256 """


def listed(typist, host):
    return {c["name"]: c for c in typist.ask("cert list", host, "holdfast cert list")["certificates"]}


def expire(typist, host, directory, name):
    """Replace a certificate with one for the same key that has expired."""
    request = typist.type(host, f"openssl req -new -key {directory}/tls.key -subj /CN=old "
                                f"-addext subjectAltName=URI:holdfast:{name}")
    typist.machines["a"].write("/root/old.csr", request)
    typist.type("a", OPENSSL_CA + "-in /root/old.csr -notext -out /root/old.crt "
                                  "-startdate 20200101000000Z -enddate 20230101000000Z")
    typist.machines[host].write(f"{directory}/tls.crt", typist.type("a", "cat old.crt"))

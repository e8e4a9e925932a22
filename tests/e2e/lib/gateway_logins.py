"""Give subjects a password and a policy on a gateway."""
import base64
import json
import os

PASSWORD = "3b0a8f52c1d94e6f8b7a"


def basic(name, password=PASSWORD):
    return {"Authorization": "Basic " + base64.b64encode(f"{name}:{password}".encode()).decode()}


def let_in(t, names, deny=(), operators=()):
    """Return gateway options for subjects that log in with PASSWORD.  Each name maps to the path that it may lock, or
    to "" for read-only access to all paths.  Operators may also break locks under their path."""
    denied = {"deny": [{"verbs": ["acquire"], "paths": list(deny)}]} if deny else {}
    rules = {}
    for name, path in names.items():
        verbs = ["read", *["acquire"] * (path != ""), *["break"] * (name in operators)]
        rules[name] = {"allow": [{"verbs": verbs, "paths": [path or "/"]}], **denied}
    policy = {"version": 1, "roles": rules, "bindings": [{"subject": name, "roles": [name]} for name in names]}
    files = [os.path.join(t.directory, n) for n in ("passwords", "policy.json")]
    with open(files[0], "w") as f:
        f.write("# for tests\n" + "".join(f"{name}:{PASSWORD}\n" for name in names))
    os.chmod(files[0], 0o600)
    with open(files[1], "w") as f:
        json.dump(policy, f)
    return "--passwords", files[0], "--policy", files[1]

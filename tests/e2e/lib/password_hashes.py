"""Passwords and their hashes, for a gateway's password file."""
import base64

PASSWORD = "correct horse.1"
HASHES = {
    "ann": "$2y$04$abcdefghijklmnopqrstuuT84gG1V.BIuiTd421QU99xQ4Jio3K2.",
    "bob": "$5$rounds=1000$saltsalt$U/4MDwCGjgR/UwYM2x6/o9NmakUqojHB52U35pzGMy1",
}
PLAINTEXT = "3b0a8f52c1d94e6f8b7a"


def basic(name, password):
    return {"Authorization": "Basic " + base64.b64encode(f"{name}:{password}".encode()).decode()}

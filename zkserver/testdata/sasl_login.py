"""Logs in with kazoo and SASL, with the right and a wrong password, and prints the results."""

import sys
import time

from kazoo.client import KazooClient
from kazoo.security import CREATOR_ALL_ACL


def client_with(password):
    options = {"mechanism": "DIGEST-MD5", "username": "ann", "password": password}
    return KazooClient(sys.argv[1], timeout=60, sasl_options=options)


right = client_with("secret")
right.start(60)
print(">", *right.get_acls(right.create("/kazoo", acl=CREATOR_ALL_ACL))[0][0].id)

wrong = client_with("wrong")
states = []
wrong.add_listener(lambda _: states.append(wrong.client_state))
wrong.start_async()
deadline = time.monotonic() + 60
while len(states) < 2 and time.monotonic() < deadline:
    time.sleep(0.01)
print(">", *states[:2])

"""Takes a lock with a client that openapi-python-client has generated. Usage: generated_client.py FOLDER URL"""

import sys

sys.path.insert(0, sys.argv[1])
from generated import AuthenticatedClient
from generated.api.default import acquire_key, cancel, holder_key, release_key, renew_key

client = AuthenticatedClient(sys.argv[2], "sesame", httpx_args={"trust_env": False})
grant = acquire_key.sync(client=client, key="job", lease=60)
print("grant", grant.key, grant.lease > 0, grant.safe_for > 0)
busy = acquire_key.sync(client=client, key="job")
print("busy", busy.key, busy.code, busy.holder.token == grant.token)
waiting = acquire_key.sync(client=client, key="job", wait=60, poll=1, idempotency_key="waiter")
print("waiting", waiting.key, waiting.wait > 0)
cancelled = cancel.sync(client=client, key="job", idempotency_key="waiter")
print("cancelled", cancelled.key, cancelled.cancelled)
print("holder", holder_key.sync(client=client, key="job").holder.token == grant.token)
print("renewed", renew_key.sync(client=client, key="job", token=grant.token, lease=30).token == grant.token)
print("released", release_key.sync(client=client, key="job", token=grant.token).token == grant.token)
print("holder", holder_key.sync(client=client, key="job").holder)

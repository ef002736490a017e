"""Calls the lease methods of the API."""


def ask(node, action, **params):
    with node.api() as api:
        answer = api.call(f"lease.{action}", **{"name": "v", "lease": "job", "owner": "a", "ttl_ms": 60000, **params})
    return answer["state"], answer["node"], answer["note"]

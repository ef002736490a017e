"""What a node says of itself at --metrics, as a scraper reads it."""
import http.client
import re
import urllib.request

import remora

LINE = re.compile(r'^([a-z_][a-z0-9_]*)(\{[a-z]+="[^"]*"(?:,[a-z]+="[^"]*")*\})? (-?[0-9.e+]+)$')


def get(port, path="/metrics", method="GET"):
    connection = http.client.HTTPConnection("127.0.0.1", port, timeout=10 * remora.SLOW)
    connection.request(method, path)
    response = connection.getresponse()
    body = response.read().decode()
    connection.close()
    return response, body


def parse(text):
    """name{labels} → number. Every sample must stand below the TYPE of its family, and all of a family together."""
    values, types, families = {}, {}, []
    for line in text.splitlines():
        if line.startswith("# TYPE "):
            _, _, name, kind = line.split(" ")
            assert name not in types, f"{name} twice"
            types[name] = kind
            families.append(name)
        elif not line.startswith("# HELP "):
            name, labels, number = LINE.match(line).groups()
            family = name if name in types else re.sub("_(bucket|sum|count)$", "", name)
            assert family == families[-1], line
            assert types[family] != "counter" or name.endswith("_total"), line
            values[name + (labels or "")] = float(number)
    return values


def metric(node, name):
    with urllib.request.urlopen(f"http://{node.arguments[node.arguments.index('--metrics') + 1]}/metrics") as page:
        return next(int(line.split()[1]) for line in page.read().decode().splitlines() if line.startswith(name + " "))

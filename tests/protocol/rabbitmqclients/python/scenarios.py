"""The runner, settings and assertions of the scenarios. ../doc.go describes the environment."""

import json
import os
import sys
import traceback
import urllib.parse
import urllib.request
from concurrent.futures import ThreadPoolExecutor, wait

HOSTS = os.environ["HOSTS"].split(",")
VHOST = os.environ["VHOST"]
CA_FILE = os.environ["CA_FILE"]
TOKEN_SECONDS = int(os.environ["TOKEN_SECONDS"])
TIMEOUT = 90

http = urllib.request.build_opener(urllib.request.ProxyHandler({}))


def host(node):
    """Returns the address of a node. The numbers wrap around, so every number is valid."""
    return HOSTS[node % len(HOSTS)]


def equal(want, got):
    assert got == want, f"got {got!r}, want {want!r}"


def numbers(start, end):
    return [str(n).encode() for n in range(start, end)]


def close_connections(count):
    """Waits until the user VHOST has this many connections, and closes them through the management API."""
    http.open(os.environ["CONTROL_URL"] + f"/close/{count}").close()


def fetch_token():
    form = {"grant_type": "client_credentials", "client_id": "app", "client_secret": os.environ["CLIENT_SECRET"]}
    with http.open(os.environ["TOKEN_URL"], urllib.parse.urlencode(form).encode()) as response:
        return json.load(response)["access_token"]


def run(scenarios, call):
    """Calls call(scenario, name) for each function in its own thread, prints the results and exits."""
    names = [scenario.__name__.replace("_", "-") for scenario in scenarios]
    pool = ThreadPoolExecutor(len(scenarios))
    futures = [pool.submit(call, scenario, name) for scenario, name in zip(scenarios, names, strict=True)]
    wait(futures, 2 * TIMEOUT)
    for name, future in zip(names, futures, strict=True):
        if not future.done():
            print("FAIL", name, "timed out")
        elif error := future.exception():
            traceback.print_exception(error)
            print("FAIL", name, repr(error))
        else:
            print("PASS", name)
    sys.stdout.flush()
    os._exit(0)  # A scenario that timed out still has its thread.

"""Scenarios for Paho's Python client. ../doc.go describes the environment."""

import itertools
import os
import queue
import socket
import sys
import traceback
from concurrent.futures import ThreadPoolExecutor
from functools import partial

from paho.mqtt import client as mqtt
from paho.mqtt.packettypes import PacketTypes
from paho.mqtt.properties import Properties

HOSTS = itertools.cycle(os.environ["HOSTS"].split(","))
TIMEOUT = int(os.environ["TIMEOUT_SECONDS"])
PORTS = {("tcp", False): 1883, ("tcp", True): 8883, ("websockets", False): 15675, ("websockets", True): 15676}
NUMBERS = [f"{n:02}" for n in range(30)]


def equal(got, want):
    assert got == want, f"got {got!r}, want {want!r}"


class Client:
    """A connection to the next node, whose methods wait for the server's response."""

    def __init__(self, protocol, client_id="", *, persistent=False, will=None, transport="tcp", tls=False, inbox=None):
        self.inbox = inbox or queue.Queue()
        self.responses = queue.Queue()
        v5 = protocol == mqtt.MQTTv5
        self.paho = mqtt.Client(
            mqtt.CallbackAPIVersion.VERSION2,
            client_id,
            clean_session=None if v5 else not persistent,
            protocol=protocol,
            transport=transport,
            reconnect_on_failure=False,
        )
        self.paho.username_pw_set(os.environ["MQTT_USER"], "guest")
        self.paho.ws_set_options("/ws")
        self.paho.connect_timeout = TIMEOUT
        self.paho.on_connect = lambda _client, _data, flags, code, _properties: self.responses.put((flags, code))
        self.paho.on_subscribe = lambda _client, _data, _id, codes, _properties: self.responses.put(codes[0])
        self.paho.on_message = lambda _client, _data, message: self.inbox.put(message)
        if tls:
            self.paho.tls_set(os.environ["CA_FILE"])
        if will:
            self.paho.will_set(will, "offline", qos=1)
        session = {}
        if v5 and persistent:
            session = {"clean_start": False, "properties": Properties(PacketTypes.CONNECT)}
            session["properties"].SessionExpiryInterval = 3600
        self.paho.connect(next(HOSTS), PORTS[transport, tls], keepalive=2 * TIMEOUT, **session)
        self.paho.loop_start()
        flags, code = self.responses.get(timeout=TIMEOUT)
        equal(code, "Success")
        self.session_present = flags.session_present

    def subscribe(self, topic, qos=1):
        self.paho.subscribe(topic, qos)
        equal(self.responses.get(timeout=TIMEOUT).value, qos)
        return self

    def publish(self, topic, payloads, qos=1, **options):
        for sent in [self.paho.publish(topic, payload, qos, **options) for payload in payloads]:
            sent.wait_for_publish(TIMEOUT)
            assert sent.is_published(), "the message was not acknowledged"

    def expect(self, payloads):
        """Checks the payloads of the next messages, and returns the last message."""
        messages = [self.inbox.get(timeout=TIMEOUT) for _ in payloads]
        equal([message.payload.decode() for message in messages], payloads)
        return messages[-1]


def qos(level, connect, name):
    subscriber = connect().subscribe(name + "/+", level)
    connect().publish(name + "/a", NUMBERS, level)
    equal(subscriber.expect(NUMBERS).qos, level)


def persistent_session(connect, name):
    first = connect(name, persistent=True).subscribe(name)
    first.paho.disconnect()
    first.paho.loop_stop()
    connect().publish(name, NUMBERS)
    second = connect(name, persistent=True)
    equal((first.session_present, second.session_present), (False, True))
    second.expect(NUMBERS)


def retained(level, connect, name):
    connect().publish(name + "/lamp", ["off", "on"], retain=True)
    equal(connect().subscribe(f"{name}/{level}").expect(["on"]).retain, True)


def will(connect, name):
    watcher = connect().subscribe(name)
    connect(will=name).paho.socket().shutdown(socket.SHUT_RDWR)
    watcher.expect(["offline"])


def shared_subscription(connect, name):
    inbox = queue.Queue()
    members = [connect(inbox=inbox).subscribe("$share/workers/" + name) for _ in range(2)]
    members[0].publish(name, NUMBERS)
    equal(sorted(inbox.get(timeout=TIMEOUT).payload.decode() for _ in NUMBERS), NUMBERS)


def request_response(connect, name):
    service, caller = connect().subscribe(name), connect().subscribe(name + "/reply")
    properties = Properties(PacketTypes.PUBLISH)
    properties.ResponseTopic, properties.CorrelationData = name + "/reply", b"\x00\xff"
    caller.publish(name, ["ping"], properties=properties)
    request = service.expect(["ping"]).properties
    properties = Properties(PacketTypes.PUBLISH)
    properties.CorrelationData = request.CorrelationData
    service.publish(request.ResponseTopic, ["pong"], properties=properties)
    equal(caller.expect(["pong"]).properties.CorrelationData, b"\x00\xff")


def echo(connect, name, **options):
    client, payloads = connect(**options).subscribe(name), ["small", "large" * 20_000]
    client.publish(name, payloads)
    client.expect(payloads)


SCENARIOS = {
    **{f"qos-{level}": partial(qos, level) for level in range(3)},
    "persistent-session": persistent_session,
    "retained": partial(retained, "lamp"),
    "retained-wildcard": partial(retained, "#"),
    "will": will,
    "shared-subscription": shared_subscription,
    "tls": partial(echo, tls=True),
    "websocket": partial(echo, transport="websockets"),
    "secure-websocket": partial(echo, transport="websockets", tls=True),
}


def main():
    runs = [("v3-" + name, scenario, mqtt.MQTTv311) for name, scenario in SCENARIOS.items()]
    runs += [("v5-" + name, scenario, mqtt.MQTTv5) for name, scenario in SCENARIOS.items()]
    runs += [("v5-request-response", request_response, mqtt.MQTTv5)]
    pool = ThreadPoolExecutor(len(runs))
    futures = {name: pool.submit(scenario, partial(Client, protocol), name) for name, scenario, protocol in runs}
    for name, future in futures.items():
        if error := future.exception():
            traceback.print_exception(error)
            print("FAIL", name, repr(error))
        else:
            print("PASS", name)
    sys.stdout.flush()
    os._exit(0)  # The clients' threads are still running.


main()

"""Scenarios for stomp.py. ../doc.go describes the environment."""

import os
import queue

import stomp

HOSTS = os.environ["HOSTS"].split(",")
VHOST = os.environ["VHOST"]
TIMEOUT = 60


class Inbox(stomp.ConnectionListener):
    """Collects the frames that a connection receives."""

    def __init__(self):
        self.messages, self.answers, self.heartbeats = queue.Queue(), queue.Queue(), queue.Queue()

    def on_message(self, frame):
        self.messages.put(frame)

    def on_receipt(self, frame):
        self.answers.put(frame)

    def on_error(self, frame):
        self.answers.put(frame)

    def on_heartbeat(self):
        self.heartbeats.put(None)

    def message(self):
        return self.messages.get(timeout=TIMEOUT)

    def receipt(self, expected):
        frame = self.answers.get(timeout=TIMEOUT)
        assert frame.cmd == "RECEIPT" and frame.headers["receipt-id"] == expected, frame


def listen(connection):
    inbox = Inbox()
    connection.set_listener("inbox", inbox)
    return connection, inbox


def connect(node, kind=stomp.Connection12, **options):
    connection, inbox = listen(kind([(HOSTS[node % len(HOSTS)], 61613)], auto_decode=False, **options))
    connection.connect(VHOST, "secret", wait=True, headers={"host": VHOST})
    return connection, inbox


def connect12(node, **options):
    return connect(node, vhost=VHOST, **options)


def every_version():
    for name, kind, options in [
        ("v10", stomp.Connection10, {}),
        ("v11", stomp.Connection11, {"vhost": VHOST}),
        ("v12", stomp.Connection12, {"vhost": VHOST}),
    ]:
        sender, _ = connect(0, kind, **options)
        body = bytes(range(256)) * 1000
        sender.send("/queue/" + name, body, headers={"note": "a:b", "x-queue-type": "quorum"})
        sender.disconnect()

        receiver, inbox = connect(1, kind, **options)
        receiver.subscribe("/queue/" + name, id="1", ack="client", headers={"x-queue-type": "quorum"})
        message = inbox.message()
        assert message.body == body and message.headers["note"] == "a:b", message.headers
        ids = {"v10": ["message-id"], "v11": ["message-id", "subscription"], "v12": ["ack"]}[name]
        receiver.ack(*[message.headers[header] for header in ids], receipt="acked")
        inbox.receipt("acked")
        receiver.disconnect()


def transaction_and_nack():
    connection, inbox = connect12(0)
    connection.subscribe("/queue/work", id="1", ack="client-individual", headers={"prefetch-count": 1})
    aborted, committed = connection.begin(), connection.begin()
    connection.send("/queue/work", "aborted", transaction=aborted)
    connection.send("/queue/work", "committed", transaction=committed)
    connection.abort(aborted)
    connection.commit(committed)
    first = inbox.message()
    connection.nack(first.headers["ack"])
    second = inbox.message()
    assert (first.body, second.body, second.headers["redelivered"]) == (b"committed", b"committed", "true")


def request_and_reply():
    server, requests = connect12(1)
    server.subscribe("/queue/requests", id="1")
    client, replies = connect12(2)
    client.send("/queue/requests", "ping", headers={"reply-to": "/temp-queue/answers"})
    server.send(requests.message().headers["reply-to"], "pong")
    assert replies.message().body == b"pong"


def heartbeats():
    _, inbox = connect12(0, heartbeats=(0, 1000), heart_beat_receive_scale=TIMEOUT)
    inbox.heartbeats.get(timeout=TIMEOUT)


def certificate_login():
    address = [(HOSTS[0], 61614)]
    connection, inbox = listen(stomp.Connection12(address, vhost=VHOST))
    files = {"cert_file": os.environ["CERT_FILE"], "key_file": os.environ["KEY_FILE"]}
    connection.set_ssl(address, ca_certs=os.environ["CA_FILE"], **files)
    connection.connect(wait=True)
    connection.send("/queue/secure", "text", headers={"user-id": VHOST, "receipt": "sent"})
    inbox.receipt("sent")


for scenario in [every_version, transaction_and_nack, request_and_reply, heartbeats, certificate_login]:
    print(scenario.__name__, flush=True)
    scenario()

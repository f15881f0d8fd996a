"""Sends and receives on one connection until it is killed. Arguments: HOST TOKEN_URL CLIENT_ID SECRET QUEUE."""
import json
import sys
import time
import urllib.parse
import urllib.request

import pika

host, token_url, client_id, secret, queue = sys.argv[1:]


def fetch_token():
    """Returns a token and the time at which to replace it."""
    form = {"grant_type": "client_credentials", "client_id": client_id, "client_secret": secret}
    with urllib.request.urlopen(token_url, urllib.parse.urlencode(form).encode()) as response:
        answer = json.load(response)
    return answer["access_token"], time.monotonic() + answer["expires_in"] / 2


token, renew_at = fetch_token()
connection = pika.BlockingConnection(pika.ConnectionParameters(host, credentials=pika.PlainCredentials("", token)))
channel = connection.channel()
channel.queue_declare(queue, durable=True)
deliveries = channel.consume(queue, auto_ack=True)
while True:
    if time.monotonic() >= renew_at:
        token, renew_at = fetch_token()
        connection.update_secret(token, "renewal")
    channel.basic_publish("", queue, b"message")
    next(deliveries)
    print("round trip", flush=True)
    connection.sleep(0.2)

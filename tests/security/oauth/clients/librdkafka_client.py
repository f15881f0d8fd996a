"""Produces and consumes until it is killed. Arguments: HOST TOKEN_URL CLIENT_ID SECRET TOPIC."""
import sys
import time

from confluent_kafka import OFFSET_BEGINNING, Consumer, Producer, TopicPartition

host, token_url, client_id, secret, topic = sys.argv[1:]


def exit_on_error(error, _message=None):
    if error:
        sys.exit(str(error))


settings = {
    "bootstrap.servers": host + ":9092",
    "security.protocol": "SASL_PLAINTEXT",
    "sasl.mechanism": "OAUTHBEARER",
    "sasl.oauthbearer.method": "oidc",
    "sasl.oauthbearer.token.endpoint.url": token_url,
    "sasl.oauthbearer.client.id": client_id,
    "sasl.oauthbearer.client.secret": secret,
    "error_cb": exit_on_error,
}
producer = Producer(settings)
consumer = Consumer({**settings, "group.id": topic})
consumer.assign([TopicPartition(topic, 0, OFFSET_BEGINNING)])
while True:
    producer.produce(topic, b"message", on_delivery=exit_on_error)
    producer.flush()
    exit_on_error(consumer.poll().error())
    print("round trip", flush=True)
    time.sleep(0.2)

# Trine as a replacement for the apache/kafka image, with the same variables and listeners. No controller settings are needed.
#
#   docker load < trine-VERSION-image-amd64.tar
#   docker compose -f kafka.yaml up
services:
  kafka:
    image: trine
    pull_policy: never # use the image from docker load
    hostname: kafka
    environment:
      KAFKA_LISTENERS: PLAINTEXT://:29092,HOST://:9092
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://kafka:29092,HOST://localhost:9092
      KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: PLAINTEXT:PLAINTEXT,HOST:PLAINTEXT
      KAFKA_NUM_PARTITIONS: 3
    ports:
      - "127.0.0.1:9092:9092" # no authentication
      - "127.0.0.1:15672:15672" # web console and HTTP API
    volumes:
      - kafka:/data
    restart: unless-stopped
volumes:
  kafka:

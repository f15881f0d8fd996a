# Adds HAProxy to cluster.yaml, and publishes all client ports on this machine. Requires Docker Compose 2.24 or later.
#
#   docker compose -f cluster.yaml -f haproxy.yaml up
#
# Clients connect to 127.0.0.1. If they run in containers of this project, set TRINE_LOAD_BALANCER=haproxy instead.
x-balanced: &balanced
  environment:
    TRINE_LOAD_BALANCER: ${TRINE_LOAD_BALANCER:-127.0.0.1}
services:
  trine-1:
    <<: *balanced
    ports: !reset [] # HAProxy publishes the console
  trine-2: *balanced
  trine-3: *balanced
  haproxy-config:
    image: trine
    pull_policy: never # use the image from docker load
    command: [config, haproxy, --container, --nodes, "3", --wait, 5m, --http, "trine-1,trine-2,trine-3", --output, /data/haproxy.cfg]
    environment:
      TRINE_USER: ${TRINE_USER:-admin:${TRINE_PASSWORD:-}}
    depends_on: [trine-1, trine-2, trine-3]
    volumes:
      - haproxy:/data
  haproxy:
    image: haproxy:2.6
    command: [haproxy, -db, -f, /config/haproxy.cfg]
    restart: unless-stopped
    stop_grace_period: 1s # clients keep their connections open
    depends_on:
      haproxy-config: {condition: service_completed_successfully}
    ports:
      - "127.0.0.1:15672:15672" # web console and HTTP API
      - "127.0.0.1:5672:5672" # AMQP
      - "127.0.0.1:5552:5552" # RabbitMQ streams
      - "127.0.0.1:9092:9092" # Kafka, and a port for each node
      - "127.0.0.1:9192:9192"
      - "127.0.0.1:9292:9292"
      - "127.0.0.1:9392:9392"
      - "127.0.0.1:9876:9876" # RocketMQ NameServer
      - "127.0.0.1:8081:8081" # RocketMQ gRPC
      - "127.0.0.1:10909-10941:10909-10941" # RocketMQ brokers
    volumes:
      - haproxy:/config:ro
volumes:
  haproxy:

# Trine as a replacement for the apache/rocketmq image. One container runs both the NameServer and the broker.
#
#   docker load < trine-VERSION-image-amd64.tar
#   docker compose -f rocketmq.yaml up
services:
  rocketmq:
    image: trine
    pull_policy: never # use the image from docker load
    hostname: rocketmq
    environment:
      # The broker address advertised to clients. If they run in containers of this project, set ROCKETMQ_HOST=rocketmq.
      # If they run on other machines, set it to this host's address.
      TRINE_ADVERTISE: ${ROCKETMQ_HOST:-127.0.0.1}
    ports:
      - "127.0.0.1:9876:9876" # no authentication
      - "127.0.0.1:10911:10911"
      - "127.0.0.1:8081:8081" # gRPC clients
      - "127.0.0.1:15672:15672" # web console and HTTP API
    volumes:
      - rocketmq:/data
    restart: unless-stopped
volumes:
  rocketmq:

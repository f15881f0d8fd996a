# A three-node cluster that serves all three protocols and tolerates one node failure. All nodes run on one machine, so use
# this file for evaluation. In production, run each node on a separate machine.
#
#   docker load < trine-VERSION-image-amd64.tar
#   export TRINE_SECRET=$(docker run --rm trine secret new)
#   export TRINE_PASSWORD=$(docker run --rm trine secret new)   # of the user admin; store it
#   docker compose -f cluster.yaml up
#
# To reach all protocols from this machine through a load balancer, add haproxy.yaml.
x-node: &node
  image: trine
  pull_policy: never # use the image from docker load
  restart: unless-stopped
x-settings: &settings
  TRINE_SECRET: ${TRINE_SECRET:-} # required at the first start; the nodes then keep it in their volumes
  RABBITMQ_USERNAME: admin
  RABBITMQ_PASSWORD: ${TRINE_PASSWORD:-} # required at the first start; all clients must log in
  TRINE_LISTEN: 0.0.0.0:7400
  TRINE_PEERS: 1=trine-1:7400,2=trine-2:7400,3=trine-3:7400
services:
  trine-1:
    <<: *node
    hostname: trine-1
    environment:
      <<: *settings
      TRINE_NODE: 1
      TRINE_ADVERTISE: trine-1
    ports:
      - "127.0.0.1:15672:15672" # web console and HTTP API
    volumes:
      - trine-1:/data
  trine-2:
    <<: *node
    hostname: trine-2
    environment:
      <<: *settings
      TRINE_NODE: 2
      TRINE_ADVERTISE: trine-2
    volumes:
      - trine-2:/data
  trine-3:
    <<: *node
    hostname: trine-3
    environment:
      <<: *settings
      TRINE_NODE: 3
      TRINE_ADVERTISE: trine-3
    volumes:
      - trine-3:/data
volumes:
  trine-1:
  trine-2:
  trine-3:

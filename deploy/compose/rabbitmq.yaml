# Trine as a replacement for the rabbitmq:management image, with the same variables, ports and credentials.
#
#   docker load < trine-VERSION-image-amd64.tar
#   docker compose -f rabbitmq.yaml up
services:
  rabbitmq:
    image: trine
    pull_policy: never # use the image from docker load
    hostname: rabbitmq
    environment:
      RABBITMQ_DEFAULT_USER: shop
      RABBITMQ_DEFAULT_PASS: ${RABBITMQ_PASSWORD:?set the password that clients will use}
      TRINE_AMQP_STREAM_ADVERTISED_HOST: ${STREAM_HOST:-localhost} # the name by which stream clients reach this machine
      # To replace the plugins for MQTT and STOMP, uncomment their listeners and ports.
      # TRINE_AMQP_MQTT_LISTEN: 0.0.0.0:1883
      # TRINE_AMQP_WEB_MQTT_LISTEN: 0.0.0.0:15675
      # TRINE_AMQP_STOMP_LISTEN: 0.0.0.0:61613
      # TRINE_AMQP_WEB_STOMP_LISTEN: 0.0.0.0:15674
    ports:
      - "5672:5672"
      - "5552:5552" # stream protocol
      - "15672:15672" # web console and HTTP API
      - "127.0.0.1:15692:15692" # Prometheus metrics
      # - "1883:1883" # MQTT
      # - "15675:15675" # MQTT over WebSocket
      # - "61613:61613" # STOMP
      # - "15674:15674" # STOMP over WebSocket
    volumes:
      - rabbitmq:/data
    restart: unless-stopped
volumes:
  rabbitmq:

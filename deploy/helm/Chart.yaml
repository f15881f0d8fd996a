apiVersion: v2
name: trine
description: A highly available message broker for RabbitMQ, Kafka and RocketMQ clients
type: application
# Both versions equal the release in cmd/trine/version.go.
version: 0.14.0
appVersion: 0.14.0
kubeVersion: ">=1.28.0-0"
keywords: [amqp, rabbitmq, kafka, rocketmq]

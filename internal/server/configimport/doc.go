// Package configimport converts the configuration of RabbitMQ (rabbitmq.conf), Kafka (server.properties) and RocketMQ
// (broker.conf, namesrv.conf), and the environment variables of their container images, to Trine's settings.
// [ReadFile] serves trine config import, and [ReadContainer] serves a node that starts in Trine's image.
//
// The conversion fails closed. A setting about authentication, authorization, TLS, cluster membership, replication
// or retention either has the same effect in Trine or is Unresolved, and callers must not start a node with it.
package configimport

// Package protocols registers the descriptions of AMQP, Kafka and RocketMQ for tests of packages that the server
// imports. Such tests cannot import the server, which registers them in the program.
//
//	import _ "trine/tests/support/protocols"
package protocols

import (
	"trine/internal/front/interop"
	kafka "trine/internal/protocol/kafka/interop"
	amqp "trine/internal/protocol/rabbitmq/interop"
	rocketmq "trine/internal/protocol/rocketmq/interop"
)

func init() { interop.Register(&amqp.AMQP, &kafka.Kafka, &rocketmq.RocketMQ) }

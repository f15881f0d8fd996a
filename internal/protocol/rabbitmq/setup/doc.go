// Package setup connects the AMQP front end to the broker process. It defines the protocol's configuration keys and
// flags ([Settings]), and starts its listeners, RabbitMQ's management API and its metrics. Package server registers
// its [Protocol].
package setup

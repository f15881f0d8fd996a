// Package kafkatest tests one component of the Kafka front end without the others. A [Node] has only the topics and a
// connection server, to which a test adds the handlers that it needs. The tests in package kafka cover the whole front end.
package kafkatest

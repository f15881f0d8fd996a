// Package clienttest tests the AMQP front end over real sockets with RabbitMQ's Go client. It contains only tests;
// their shared setup is in house_test.go.
package clienttest

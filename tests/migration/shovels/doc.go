// Package shovels tests shovels between real processes.
//
// The tests against RabbitMQ are not part of any tier. Run them with:
//
//	bench/peers/rabbitmq/rabbitmq install 4.2
//	go test -v -tags full -run RabbitMQ ./tests/migration/shovels
package shovels

// Package federation tests federated exchanges and queues between two real clusters. The release tier
// adds a test that repeats them with RabbitMQ on either side:
//
//	bench/peers/rabbitmq/rabbitmq install 4.2
//	go test -tags full -run RabbitMQ ./tests/migration/federation
package federation

// Package fromrabbitmq tests the link that migrates a virtual host from RabbitMQ. In most tests, a Trine node is
// the source.
//
// The same tests run against RabbitMQ:
//
//	bench/peers/rabbitmq/rabbitmq install 4.2
//	bench/peers/rabbitmq/rabbitmq install 3.10
//	RABBITMQ_CONDA_PREFIX=/tmp/trine-peers/rabbitmq/conda-4.2 go test -v -tags full -run RabbitMQ ./tests/migration/fromrabbitmq
package fromrabbitmq

// Package queues provides the commands `trine queue` and `trine exchange` ([Queue] and [Exchange]). Most of them
// call a node's RabbitMQ management API.
package queues

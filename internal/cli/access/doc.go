// Package access provides the commands `trine user`, `trine vhost` and `trine policy` ([User], [VHost] and
// [Policy]). They call a node's RabbitMQ management API.
package access

// Package migration implements the link that moves a virtual host from a running RabbitMQ to this cluster. The link
// imports definitions through the source's management API, and moves messages with the Mover of package transfer:
// on demand at first, and all of them after a cutover.
//
// Package setup registers the Driver. Start reading at runner.run and queueMover.control.
package migration

// Package acl applies the users and permissions of package auth to AMQP connections, with RabbitMQ's semantics and
// error texts. [Login] handles the SASL mechanisms, and [Rights] checks the configure, write and read permissions
// that each method requires.
package acl

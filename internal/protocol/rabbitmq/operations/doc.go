// Package operations has RabbitMQ's administrative actions: those on users, permissions, virtual hosts, limits, policies,
// parameters, queues, exchanges, bindings, replicas and connections. The management API, Trine's API and the package schema
// call them. Start with [Session].
//
// Each action is a function that validates a typed request, changes nothing, and returns an [Op]. The caller checks the
// user's tags and access to the virtual host. The action checks the permissions for queues and exchanges. Errors are those
// of RabbitMQ's API; see the package apijson.
//
// An action changes the cluster in one of two ways:
//
//	transact   runs one function twice: as a preview for the plan, and later as a metadata transaction
//	send       checks AMQP methods for the plan, and later sends them over a local connection
package operations

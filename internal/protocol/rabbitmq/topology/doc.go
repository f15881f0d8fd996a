// Package topology stores AMQP's virtual hosts, exchanges, queues, bindings and policies in the cluster metadata,
// and compiles them into routing tables. The AMQP front end and the management API use it. Start with [View], which
// is a node's compiled copy, and [View.Resolve], which finds the queues for a message.
//
//	stream    amqp/q/VHOST/QUEUE           a queue; its labels record the declaration
//	document  amqp/x/VHOST/EXCHANGE        an exchange: type, flags, arguments
//	          amqp/b/VHOST/SOURCE/q|e/DESTINATION/KEY/ARGS   a binding
//	          amqp/v/VHOST                 a virtual host other than /
//	          amqp/p/VHOST/POLICY          a policy: pattern, priority, definition
//	          amqp/o/VHOST/POLICY          an operator policy
//	          amqp/r/VHOST/COMPONENT/NAME  a runtime parameter
//	          amqp/g/NAME                  a global parameter
//
// A queue has no document of its own. A binding records the stream and the exchange revision that it was created
// for, so a stale binding never applies to a later queue or exchange with the same name.
//
// Each stateful exchange has its own stream (store.go). A delayed message is stored as an expiring message in a queue
// without consumers, so it survives a node failure.
package topology

// Package httpapi provides the operations through which the console, the command line and a file of definitions manage
// Kafka's topics. They plan the same transactions as Kafka's own requests, with the methods of topics.Manager.
//
// Start reading at [Operations]. [Routes] adds the permission checks, and [Definitions] applies many changes at once.
package httpapi

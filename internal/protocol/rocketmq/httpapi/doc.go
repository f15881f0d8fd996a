// Package httpapi provides the operations through which the console, the command line and a file of definitions manage
// RocketMQ's topics, consumer groups and brokers. They validate and store their changes with the same code as mqadmin's
// requests. Unlike in mqadmin, a setting that a request omits keeps its value.
//
// Start reading at [Routes], which checks the permissions and calls the [Operations].
package httpapi

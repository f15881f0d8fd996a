// Package httpapi provides the HTTP endpoints through which the console and the command line manage RocketMQ's
// topics, consumer groups and brokers. They apply the same validation and permissions as mqadmin's requests, and
// store the same state. Unlike in mqadmin, a setting that a request omits keeps its value.
//
// Start reading at [Register], which lists the routes.
package httpapi

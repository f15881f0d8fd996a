// Package rocketmqtest runs a RocketMQ front end on an in-memory broker, for the tests of the front end and its components.
//
// [Simulate] starts one without sockets and with a simulated clock, and [Serve] one on a socket in real time. A [Client] sends
// single requests of the remoting protocol. Tests import this package with a dot, from an external test package.
package rocketmqtest

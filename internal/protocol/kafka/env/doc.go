// Package env gives the components of the Kafka front end their environment: the node's core, clock, timers and log.
// It has no state of its own, and knows no component.
package env

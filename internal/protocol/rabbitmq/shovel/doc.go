// Package shovel implements RabbitMQ's dynamic shovels, which move messages from a queue or exchange to another one.
// It derives a transfer from each parameter of the component "shovel", and package transfer runs it.
//
// Start with Parse and Shovels.Specs.
package shovel

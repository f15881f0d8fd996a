// Package shovels implements trine shovel, which manages shovels through RabbitMQ's management API.
package shovels

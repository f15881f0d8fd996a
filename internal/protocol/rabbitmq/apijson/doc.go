// Package apijson reads the loosely typed JSON of RabbitMQ's management API and definitions, and has that API's errors.
// The packages operations, schema and management use it. Start with [Error].
package apijson

// Package client is the AMQP 0-9-1 client of shovels and federation. Unlike general-purpose libraries, it never
// decodes message properties, so they pass through byte for byte, and it limits the memory of received messages.
// Those that do not fit wait in a Spool, so that the connection keeps reading.
//
// Start with ParseURI, Connect and Open.
package client

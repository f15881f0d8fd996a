// Package stream serves RabbitMQ's stream protocol on top of package model. Package setup opens its listeners.
//
// Any node serves any stream, so a change of leader does not interrupt clients. Messages are stored as ordinary
// records, which the other protocols can read, and chunks are built when they are delivered.
//
// Start with conn.go, which decodes frames and dispatches them. ingest.go and publisher.go store messages;
// subscription.go, chunker.go and outflow.go deliver them. Package dedup implements deduplication, and package
// coordinator implements stored offsets and single active consumers.
package stream

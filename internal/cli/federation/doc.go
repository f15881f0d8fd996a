// Package federation implements the command trine federation, which manages upstreams and shows their links through
// RabbitMQ's HTTP API. Start reading at Command in links.go.
package federation

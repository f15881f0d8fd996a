// Package prom writes the Prometheus text format for Trine's metrics and those of the protocols. A [Page] appends to
// a reused buffer, because a response may have a line for each of many thousands of queues. [Handler] serves pages
// over HTTP.
//
//	p.Family("trine_stream_bytes", prom.Gauge, "Bytes on disk.")
//	for _, s := range streams {
//		p.Add(s.labels, s.bytes) // s.labels is prom.Labels("name", s.name), computed once
//	}
package prom

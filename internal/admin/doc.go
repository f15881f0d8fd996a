// Package admin implements a node's HTTP server: the health probes, the metrics endpoint and Trine's own API, which
// the console and the command line use. docs/reference/API.md documents the endpoints. Start with [Admin] and the routes in
// admin.go. Each other file has the handlers of one subject, and handlers.go and authorization.go have what they share.
//
//	/livez            200 unless the event loops hang
//	/readyz           200 while the node serves clients, otherwise 503 with the reason
//	/metrics          Prometheus metrics
//	/api/trine/v1/…   Trine's API
//	/api/login        starts (POST) or ends (DELETE) a browser session, as in RabbitMQ
//
// The probes and metrics need no login. The API needs basic authentication or a session. Reading the cluster's state
// requires the tag monitoring or administrator, and changing it requires administrator. Errors are returned as a
// [httpjson.Problem].
//
// Three larger subjects have their own packages: health computes what `trine status` shows, bulkapi transfers batches
// of messages, and login manages the console's sessions.
//
// Protocols, backups and the console add their own routes with [Admin.Handle].
package admin

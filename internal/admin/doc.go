// Package admin is a node's HTTP side: health, metrics, and Trine's own API.
//
//	GET   /livez                        200 while the process answers
//	GET   /readyz                       200 while the node serves clients, else 503 and why
//	GET   /metrics                      for Prometheus
//	GET   /api/trine/v1/health          Health: what is wrong, and what one more failure would do;
//	                                    ?names=N of each kind, ?streams=P with those streams
//	GET   /api/trine/v1/cluster         Cluster: its version and failure timeout
//	PUT   /api/trine/v1/cluster/failure-timeout  SetFailureTimeout; gives FailureTimeout
//	POST  /api/trine/v1/cluster/version Raise: a newer one; gives Cluster
//	GET   /api/trine/v1/nodes           []Node; ?all=1 with removed ones
//	POST  /api/trine/v1/nodes/drain     Drain: everything leaves a node; gives Leaving
//	GET   /api/trine/v1/nodes/leaving   Leaving: what is left of ?node=N
//	POST  /api/trine/v1/nodes/remove    Remove: a node is a member no longer; gives Leaving
//	GET   /api/trine/v1/streams         []Stream; ?prefix=P, ?name=N for one,
//	                                    ?ends=1 with what this node's copies hold,
//	                                    ?ends=all with what every node's do
//	PATCH /api/trine/v1/streams?name=N  Change: another mode, live; gives Stream
//	POST  /api/trine/v1/move?name=N     Move: other nodes, the preferred leader first
//	POST  /api/trine/v1/elect?name=N    Elect: the copy on a node leads, whatever it lacks; gives Elected
//	GET   /api/trine/v1/shared          []Shared: what protocols share with each other; ?name=N
//	POST  /api/trine/v1/shared?name=N   Share: with whom too; gives []Shared
//	DELETE /api/trine/v1/shared?name=N  with nobody any more, or not with ?with=P
//
//	POST  /api/login                    a form with username and password: a session, as RabbitMQ has it
//	DELETE /api/login                   ends the browser's
//
// The API wants a login, as RabbitMQ's does: basic or a session's, of a user whom the gate allows to
// describe the cluster (the tags monitoring and administrator), or to alter it (the tag
// administrator). Health and metrics want none, as those of other brokers.
//
// What goes wrong is answered with a Problem. Other front ends hang their own
// handlers beside these (Handle).
package admin

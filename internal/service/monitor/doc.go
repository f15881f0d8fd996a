// Package monitor builds the cluster-wide view of queues, topics, consumer groups and clients across all protocols.
// The HTTP API, and through it the console and the command line, and the metrics use it. Start with [Survey], which
// collects the view, and types.go.
//
//	front ends ──▶ Source: this node's data ────┐
//	                                            ├──▶ Survey ──▶ HTTP handlers (admin) ──▶ pages
//	other nodes' Survey.Here, signed requests ──┘    cached for 5 s
//
// # Providing data
//
// At startup, a front end registers its [Source] by calling Tell on its protocol.Host's HTTP server. A Source
// returns what only this node knows: the groups that it coordinates and the clients that are connected to it. Survey
// merges this with the data of the other nodes. Queues and topics need no Source, because they are in the cluster
// metadata. A Source must:
//
//   - respond from local state, without querying other nodes or streams that they lead;
//   - set only the fields that it knows (nil numbers, zero times and empty strings are omitted from responses);
//   - be safe for concurrent use, because its groups are also sampled in the background, at most every 5 s.
//
// # Messages and charts
//
// Survey.Messages reads the messages of a queue or topic (package messages). [Survey.Record] keeps a day of samples
// in package timeseries (recorder.go), and [Survey.Chart] combines those of all nodes (chart.go).
//
// # Writing a handler
//
// A handler gets a whole list ([Survey.Groups], [Survey.Clients]), removes what its [Viewer] may not see, and
// returns one page ([Cut]). Callers share the lists, so copy an element before changing it. To collect and cache
// other data from all nodes, use [Gather] and [Kept].
package monitor

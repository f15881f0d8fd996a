// Package monitor gathers what operators are shown of all protocols together: queues and topics,
// consumer groups, clients. The console, the command line and the metrics take it from here.
//
//	front ends ──▶ Source, what this node has ──┐
//	                                            ├──▶ Survey ──▶ HTTP handlers (admin) ──▶ pages
//	other nodes' Survey.Here, signed ───────────┘     kept 5 s for all who ask
//
// # What a front end tells
//
// A protocol's front end gives Admin.Tell a Source, once, when it is made. Its methods give what
// this node alone knows: the groups that it coordinates, the clients that are connected to it.
// Survey asks the other nodes for theirs, and joins both. A Source
//   - answers from what it has, and asks neither other nodes nor streams that another node leads,
//   - fills in each field that it knows, and leaves the others as they are: a number that is nil, and a
//     time or text that is zero, does not appear in the answer,
//   - is safe for concurrent use. Its groups are also sampled in the background, every 5 s at most.
//
// internal/server/frontends.go hands it over. Queues and topics need no Source: Survey reads them from the catalog.
//
// # What a handler does
//
// It takes the whole list (Survey.Groups, Survey.Clients), drops what its Viewer may not see, and
// cuts a page (Cut). Lists are shared by all who ask: change a copy, never an element.
// What else is gathered from all nodes uses Gather and Kept as Survey does itself.
package monitor

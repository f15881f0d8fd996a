// Package federation implements the downstream side of RabbitMQ's federation. It derives one link from each
// combination of a federated exchange or queue and one of its upstreams, and package transfer runs the links.
//
// An exchange link copies messages: it keeps a queue on the upstream that is bound like the local exchange. A queue
// link moves messages from an upstream queue while local consumers are idle. The upstream side needs only the
// exchange type x-federation-upstream, which is in package route.
//
// Start reading at Register in planner.go.
package federation

// Package outbound controls the connections that a node opens to other brokers on behalf of its users: which hosts it
// may dial, which certificate files it may read, and how fast it may transfer messages. It knows no protocol.
//
// Start with Settings and Policy.Dial.
package outbound

// Package panics keeps a panic in a protocol handler from ending the node, and counts and logs it. The server calls
// [Contain] once; code that runs a client's request outside a connection's lock defers [Recover].
package panics

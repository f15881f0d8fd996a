// Package socket handles the client connections of all protocols. A [Server] accepts sockets and feeds their bytes to
// a protocol's [Conn], which responds through a [Wire]. Start with conn.go, then listen.go and socket.go.
//
// All listeners of a node share one memory [Budget], which slows clients down before the node runs out of memory, and
// one [Roster], which lists their connections. [Socketless] is a Wire for a client within the process. The
// subpackage websocket puts a [Framing] between a socket and its Conn.
//
// connectionlimits.go enforces the node's connection limit, which server/descriptors.go derives from the open file
// limit. admission.go paces the work of opening and closing connections, and setup.go defines which work that is.
// idle.go, timers.go and traffic.go keep the cost of an idle connection small. proxyheader.go and proxyhttp.go
// implement the PROXY protocol. allowance.go limits what is read for a slow client, and stall.go disconnects one as a
// last resort.
package socket

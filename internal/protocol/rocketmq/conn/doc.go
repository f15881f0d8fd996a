// Package conn is a client's connection to a broker or NameServer. It adds to the framing of package remoting what all
// requests have in common: authentication, authorization, auditing, the broker that the client has connected to, and the
// orderly end of the connection when the node stops.
//
// A handler receives a [Conn], whose field Cmd is the current request. It cannot reach other components through it. The
// handler responds at once, or keeps a remoting.Ask and responds later. Responses carry the ID of their request, so they
// can be sent in any order. A component that needs state for each connection keeps it in a Session type of its own.
//
// # Invariants
//
//   - The connection's lock (socket.Wire) guards a Conn and all of its sessions. Handlers run with it held. A callback
//     takes it with Locked, which does nothing after the connection has closed.
//   - No handler runs before [Conn.Admit] has accepted its request.
//   - Each request that is not one-way gets exactly one response, unless the connection closes first.
//   - Memory that was passed to [Conn.Own] is released at the latest when the connection closes.
//   - A stopping node resets a connection only after the client has read the results of its sends, or after a timeout.
package conn

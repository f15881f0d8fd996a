// Package login authenticates a RabbitMQ connection with a password, a certificate or an OAuth token, and keeps who is
// logged in. Each connection has a [Session]. Start with [Session.Login].
//
// Invariants:
//   - No step waits for the cluster or a backend with the lock held. It continues in [Session.Tick], so password hashing
//     never delays the event loop. The caller starts no other step while the session is Waiting.
//   - A local user's password is refused only after the metadata was synchronized, and the error does not reveal why.
//   - A renewal never changes the user or the backend that provides its rights.
package login

// Package memory accounts for the memory whose size depends on clients or on stored data. A node has one [Account].
// Code reserves bytes from it before it allocates them, and releases them when it drops the data.
//
// Each [Use] has its own limit and its own waiters, so publishers cannot block consumers or an operator. A
// [Reservation] is granted from one of three sources:
//
//   - The limit of its use. While all uses together exceed twice the budget, only a quarter of each limit is available.
//   - The headroom, which is a further quarter of the limit for reservations up to [Small]. It keeps small clients
//     working beside large or stalled ones.
//   - The overdraft, which is one reservation of any size. It lets a message of the maximum size through, and
//     guarantees that each use makes progress. The uses for incoming data get none while all overdrafts together
//     exceed the budget.
//
// To rule out deadlocks, never wait for a use while you hold a reservation of the same or a later use, in the order of
// their declaration. The methods that do not wait can be called at any time, under any lock and on event loops.
// Acknowledgments and heartbeats reserve nothing.
//
// Start reading at use.go, and continue with reservation.go.
package memory

// Package forward stores the messages that the broker itself moves, such as dead letters and delayed messages, in
// their target streams. Front ends route a core.Forward and pass its targets to [Forwarder.Send].
//
// Each target has its own outcome. A retry skips the targets that have stored the message, and a target that does not
// respond is reported as blocked after about a second. Its writes continue, and a retry uses their outcome instead of
// writing again. The source queue schedules the retries; see package core/queue.
package forward

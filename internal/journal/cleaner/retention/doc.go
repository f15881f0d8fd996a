// Package retention trims streams to their limits of age and size.
//
//	│ too old or beyond the size │ retained │ after the checkpoint, or open │
//	                             ▲ new start
//
// # Invariants
//
//   - Only whole, closed parts up to the checkpoint are deleted, and only after the new start is flushed.
//   - Unconfirmed settings are not enforced, and expiry is left to Config.OnExpiry if that is set. A nearly full disk
//     overrides both.
package retention

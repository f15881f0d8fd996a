// Package step defines the input and the output of a shard's step, and the [Loop] through which components use the time,
// timers and the disk.
//
//	Event ──▶ shard ──▶ components ──▶ Loop.Out, a Turn ──▶ node
//
// Each shard has one Loop. During a control step, all of them share the control shard's [Step]. A timer runs on the loop
// that registered it, and the result of a write, load or request returns to the loop that generated its ID.
package step

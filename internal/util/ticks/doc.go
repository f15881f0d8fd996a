// Package ticks times frequent periodic checks so that an idle process wakes once for all of them, together with the
// node's heartbeat. Waking a process costs far more than such a check does.
//
// Each check keeps a timer of its own, so it continues if the event loop or another check is stuck.
package ticks

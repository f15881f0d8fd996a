// Package events keeps a node's recent events for `trine events` and the console, such as refused requests and
// elections. Start with [Events]. A front end describes a refused request as a [Refusal], with a [Remedy] if a
// permission was missing.
package events

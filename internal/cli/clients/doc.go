// Package clients provides `trine client` ([Client]), which manages the client connections of all protocols, and
// `trine events` ([Events]), which lists recent events.
package clients

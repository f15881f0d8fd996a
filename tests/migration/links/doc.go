// Package links tests what all kinds of links share, with real processes: their placement when nodes fail, the output
// of trine status, and the secrecy of their credentials.
package links

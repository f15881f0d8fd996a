// Package interop lets each protocol describe itself to the rest of the broker. An [Idiom] is such a description:
// how the protocol's clients name things, where these are stored, and how other protocols read its messages. Status,
// metrics, sharing, backups, the console and the command line all work from these descriptions.
//
// Each protocol defines its Idiom in its own interop subpackage, and protocol.Register adds it to the list that
// [All] returns.
package interop

// Package remote is the HTTP client that the commands use to reach a node. [Client] handles the address, credentials
// and TLS, and returns an error response as a [Refusal]. [All] fetches every page of a list.
//
// The connection settings come from flags, environment variables and a saved [Context]; see settings.go.
package remote

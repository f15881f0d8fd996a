// Package oauth verifies OAuth 2 access tokens that are signed JSON Web Tokens (JWTs). Package auth uses it to log in
// AMQP, Kafka and HTTP clients. Start with [Verifier.Verify].
//
// A [Verifier] trusts only the keys that its [Settings] specify: key files, and the key set of the identity provider,
// which it caches and refreshes in the background. It never takes a key or a key's address from a token.
//
// The result of a verification is a [Token], which has a username, an expiry, and the tags and permissions that its
// scopes grant in RabbitMQ's syntax.
//
// claims.go extracts the scopes from a token, and token.go maps them to permissions.
package oauth

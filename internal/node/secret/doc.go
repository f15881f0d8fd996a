// Package secret authenticates the nodes of a cluster to each other with a shared secret, using ordinary mutual TLS.
// [New] generates a secret, and [TLS] derives the configuration for both sides of a connection:
//
//	secret ──argon2id──▶ Ed25519 key ──▶ self-signed certificate
//
// The TLS handshake proves that both sides have the key. No certificate authority is needed, and a new node needs
// only the secret. Anyone who connects sees the public key and can test guesses against it, so the derivation is
// deliberately slow and secrets have a minimum length. [RotatingTLS] accepts two secrets while one replaces the other.
package secret

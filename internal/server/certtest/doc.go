// Package certtest issues TLS certificates for tests.
package certtest

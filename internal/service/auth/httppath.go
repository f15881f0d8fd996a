package auth

import (
	"net/url"
	"strings"
)

// RedactPath returns the escaped path of a request for logs and audit records. It removes the password from RabbitMQ's
// /api/auth/hash_password/PASSWORD.
func RedactPath(escaped string) string {
	const route = "/api/auth/hash_password/"
	path, err := url.PathUnescape(escaped)
	if err != nil {
		path = escaped
	}
	if strings.HasPrefix(path, route) {
		return route + "REDACTED"
	}
	return escaped
}

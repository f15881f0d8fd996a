// Package httpauth tests the HTTP authentication backend with a real node, real clients and a mock service.
package httpauth

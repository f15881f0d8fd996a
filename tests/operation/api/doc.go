// Package api tests the HTTP API as a whole, against its OpenAPI description: that each change can be planned, that a refused
// one changes nothing, and that definitions recreate a cluster. It also generates the reference of the endpoints.
package api

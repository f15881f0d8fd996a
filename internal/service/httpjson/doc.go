// Package httpjson has what all endpoints of Trine's HTTP API share: [Decode] reads a request body, and [Problem]
// is the body of an error response. [InvalidParameter] refuses a parameter.
package httpjson

// Package openapi derives the OpenAPI description of Trine's API from the types of its routes. Each node serves the result
// of [Describe], and a test generates the reference in the manual from it.
package openapi

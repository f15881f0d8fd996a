// Package errcode defines the error codes of the Kafka protocol that Trine uses, and converts errors to them.
//
// The names are those of franz-go's kerr package. Its errors are variables, so they cannot be used in constant
// expressions, and a switch on them cannot be compiled to a lookup. A test checks every constant here against kerr.
// Use kerr to get the name or description of a code.
package errcode

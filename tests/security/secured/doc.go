// Package secured runs the example in docs/security/ACCESS.md: a three-node cluster that requires TLS and authentication, and
// a standard client of each protocol. Its tests create the user and the resources with the example's commands, and
// the tests in tests/operation/console create them in a browser.
package secured

// Package lint contains the tests that enforce the project's source rules: allowed imports, the purity of
// deterministic packages, no protocol names in the lower layers, the ownership of state in core/shard, size limits,
// package comments, valid references in the docs, and the list of dependencies. Start with rules_test.go. Each rule has
// a test with a planted violation, which proves that the rule can fail.
//
// The tests parse the source files themselves. If they called the go command, the test cache would not notice
// changed files, and would hide new violations.
//
// allowed.txt lists the exceptions to the size limits, each with its current size and a reason. An entry must match
// exactly and may only shrink; the failure message gives the new value.
package lint

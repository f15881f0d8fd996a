// Package pcre matches names against the regular expressions that RabbitMQ accepts in policies, permissions and
// filters. The result depends only on the pattern and the name, and the time is linear in the length of the name.
//
// A pattern in RE2 syntax is matched by package regexp. An extended pattern, typically one with a lookahead or
// lookbehind, is matched as by the PCRE library in Erlang 27: a name is a sequence of Latin-1 bytes, and $ also
// matches before a final newline. Constructs that depend on backtracking, such as backreferences, are rejected.
//
// Start reading at [Compile]. For an extended pattern, parser.go builds a syntax tree, program.go converts it to
// nondeterministic automata, and machine.go runs them. Decision 047 explains the design.
package pcre

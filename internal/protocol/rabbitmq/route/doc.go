// Package route finds the bindings of an exchange that match a message's routing key or headers. Package topology
// keeps one [Bindings] for each exchange. The package is pure, and no pattern can make matching take exponential
// time.
//
// A topic pattern is a list of words separated by dots, where * matches one word and # matches any number. [Topic]
// stores the patterns in a trie, and follows all matching branches in parallel, one word at a time. Each trie node
// is in the active set at most once, so repeated # wildcards cost no more than one.
//
//	bindings        a.b   a.*   #.c        key a.b
//	tree      root ─ a ─ b●                {root #} → {a #} → {b● *● #}
//	             │    └ *●                 ● reached at the end: a match
//	             └ # ─ c●
//
// A headers exchange has a trie too (headerindex.go). In both, a message visits only the branches that match it so far.
package route

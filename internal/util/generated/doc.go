// Package generated marks the files that `trine setup` and HAProxy's follower write, so that both can tell their own
// files from those that a person has edited. [Mark] adds a comment with a checksum, and [IsIntact] verifies it.
package generated

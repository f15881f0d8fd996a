// Package textfile reads text that a person saved, such as configuration, certificates and passwords. It accepts the
// byte order marks, encodings and line endings of Windows editors and shells. Every file flag and standard input use
// it, except for binary data such as backups and message bodies; a test in package lint enforces that.
// Start at [Read] and [NewReader].
package textfile

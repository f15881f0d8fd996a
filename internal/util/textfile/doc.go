// Package textfile reads text that a person saved, such as configuration, certificates and passwords. It accepts UTF-8,
// UTF-16 with a byte order mark, and CRLF, and does not guess other encodings. Every file flag and standard input use
// it, except for binary data such as backups and message bodies; a test in package lint enforces that.
// Start at [Read] and [NewReader].
package textfile

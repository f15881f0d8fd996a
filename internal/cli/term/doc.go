// Package term provides the terminal handling that all commands share: tables ([Table]), JSON output, confirmation
// prompts, progress lines and exit codes ([ExitCode]).
//
// Commands must print through this package, for example with [Printf], because it escapes the control characters
// that names and messages from clients may contain.
package term

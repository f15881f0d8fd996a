// Package contexts implements trine context, which saves the addresses, certificates and login of a cluster under a
// name. Package remote reads the contexts file and applies a context. Start at [Command].
package contexts

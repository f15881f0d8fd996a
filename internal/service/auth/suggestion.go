package auth

// SuggestCommand returns `trine SUBCOMMAND OPERAND FLAGS` quoted for a POSIX shell, or "" if an argument cannot be displayed.
// The subcommand must have two words.
func SuggestCommand(subcommand, operand string, flags ...string) string {
	return command(subcommand, flags...).operands(operand).String()
}

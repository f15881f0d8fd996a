package auth

// SuggestCommand returns `trine SUBCOMMAND OPERAND` quoted for a POSIX shell, or "" if the operand cannot be displayed.
// The subcommand must have two words.
func SuggestCommand(subcommand, operand string) string {
	return command(subcommand).operands(operand).String()
}

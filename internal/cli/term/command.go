package term

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"strings"
	"syscall"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"trine/internal/util/textfile"
)

// OneArg accepts exactly one argument. Its error describes the argument as what and shows the example.
func OneArg(what, example string) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if len(args) == 1 {
			return nil
		}
		return fmt.Errorf("%s requires exactly one argument (%s), got %d; for example: %s %s",
			cmd.CommandPath(), what, len(args), cmd.CommandPath(), example)
	}
}

// Show completes a command that prints one result, and returns it. The command passes what fetch returns to print, or
// writes it as JSON if the user specifies --json.
func Show[T any](cmd *cobra.Command, fetch func(args []string) (T, error), print func(io.Writer, T) error) *cobra.Command {
	asJSON := cmd.Flags().Bool("json", false, "output as JSON")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		result, err := fetch(args)
		if err != nil {
			return err
		}
		if *asJSON {
			return JSON(cmd.OutOrStdout(), result)
		}
		return print(cmd.OutOrStdout(), result)
	}
	return cmd
}

// UntilInterrupted returns a context that ends with SIGINT or SIGTERM.
func UntilInterrupted() (context.Context, context.CancelFunc) {
	return signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
}

// PrintJSON writes v to standard output as indented JSON.
func PrintJSON(v any) error {
	e := json.NewEncoder(Stdout)
	e.SetIndent("", "  ")
	return e.Encode(v)
}

// RequireYes makes the user type "yes" before a change that can lose data. Unlike Confirm, it fails without a terminal.
func RequireYes(in io.Reader, out io.Writer) error {
	if f, ok := in.(*os.File); !ok || !term.IsTerminal(int(f.Fd())) {
		return errors.New("no changes were made: standard input is not a terminal, so confirm with --yes")
	}
	fmt.Fprint(out, "Type yes to continue: ")
	line, _ := textfile.FirstLine(in)
	if strings.TrimSpace(line) != "yes" {
		return ErrNo
	}
	return nil
}

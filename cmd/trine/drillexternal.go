//go:build nodrill

package main

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"

	"github.com/spf13/cobra"
)

// drillCommand of a packaged broker starts the program that stands beside it: the drill needs the
// clients of three protocols, which a broker should not contain.
func drillCommand() *cobra.Command {
	return &cobra.Command{
		Use:                "drill",
		Short:              "Inject faults into a test cluster and measure message loss and downtime",
		DisableFlagParsing: true,
		RunE: func(_ *cobra.Command, args []string) error {
			program, err := drillProgram()
			if err != nil {
				return err
			}
			return syscall.Exec(program, append([]string{program, "drill"}, args...), os.Environ())
		},
	}
}

func drillProgram() (string, error) {
	const name = "trine-drill"
	if self, err := os.Executable(); err == nil {
		beside := filepath.Join(filepath.Dir(self), name)
		if _, err := os.Stat(beside); err == nil {
			return beside, nil
		}
	}
	program, err := exec.LookPath(name)
	if errors.Is(err, exec.ErrNotFound) {
		return "", fmt.Errorf("%s not found next to this executable or in PATH; "+
			"install it from the release archive", name)
	}
	return program, err
}

package main

import (
	"fmt"
	"runtime"
	"runtime/debug"

	"github.com/spf13/cobra"

	"trine/internal/cli/term"
)

// release is the release number of this source tree. The Makefile and release/ read it from this line.
const release = "0.14.0"

// These can be set at build time, such as with -ldflags "-X main.version=1.2.3". If commit is empty, the commit and
// its date come from Go's build information.
var (
	version      = release
	commit, date string
)

// build is what is known of this program.
type build struct {
	Release  string `json:"release"`
	Commit   string `json:"commit,omitempty"`
	Date     string `json:"date,omitempty"` // of the commit
	Changed  bool   `json:"changed,omitempty"`
	Go       string `json:"go"`
	Platform string `json:"platform"`
}

func versionCommand() *cobra.Command {
	var asJSON bool
	cmd := &cobra.Command{
		Use:     "version",
		Short:   "Print the version, commit and commit date",
		Example: "  trine version --json",
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			b := buildOf(debug.ReadBuildInfo())
			if asJSON {
				return term.PrintJSON(b)
			}
			_, err := fmt.Fprintln(cmd.OutOrStdout(), b)
			return err
		},
	}
	cmd.Flags().BoolVar(&asJSON, "json", false, "output as JSON")
	return cmd
}

func buildOf(info *debug.BuildInfo, ok bool) build {
	b := build{Release: version, Go: runtime.Version(), Platform: runtime.GOOS + "/" + runtime.GOARCH}
	b.Commit, b.Date = commit, date
	if !ok || commit != "" {
		return b
	}
	for _, s := range info.Settings {
		switch s.Key {
		case "vcs.revision":
			b.Commit = s.Value
		case "vcs.time":
			b.Date = s.Value
		case "vcs.modified":
			b.Changed = s.Value == "true"
		}
	}
	return b
}

func (b build) String() string {
	s := "trine " + b.Release
	if b.Commit != "" {
		s += fmt.Sprintf("\ncommit   %s", b.Commit)
		if b.Changed {
			s += " (modified)"
		}
		s += "\ndate     " + b.Date
	}
	return s + fmt.Sprintf("\ngo       %s %s", b.Go, b.Platform)
}

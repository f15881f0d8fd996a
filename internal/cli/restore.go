package cli

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"syscall"

	"github.com/spf13/cobra"

	"trine/internal/backup"
	"trine/internal/backup/archive"
	"trine/internal/cli/term"
)

// allOrNothing is what is known about a restore whose result did not arrive.
const allOrNothing = "the restore is atomic, but its outcome is unknown; check for a restored topic or queue, " +
	"and run the restore again if it is missing"

func backupRestoreCommand() *cobra.Command {
	var c client
	var only chosen
	var as string
	var force, asJSON bool
	var rate int
	cmd := &cobra.Command{
		Use:   "restore FILE|DIRECTORY|-",
		Short: "Restore a backup into a running cluster",
		Long: "Restore a backup into a running cluster of any size, through any node. If you specify a directory, the\n" +
			"newest backup in it that has everything to be restored is used.\n\n" +
			"If the cluster is empty, everything is restored: users, permissions, policies, consumer offsets, and\n" +
			"messages with their original offsets. If the cluster already has data, use --topic and --queue to select\n" +
			"the topics and queues to restore.\n\n" +
			"Clients see no changes until the whole backup has been transferred and verified. If the restore is\n" +
			"interrupted, run it again.",
		Example: "  trine backup restore /var/backups/trine/\n  trine backup restore /var/backups/trine/ --topic orders " +
			"--as orders-old\n  ssh backups 'cat today.trinebackup' | trine backup restore -",
		Args: term.OneArg("a backup file or directory", "/var/backups/trine/"),
		RunE: func(_ *cobra.Command, args []string) error {
			ctx, stop := term.UntilInterrupted()
			defer stop()
			f, err := openVerifiedBackup(args[0], only.choice())
			if err != nil {
				return err
			}
			defer f.Close()
			q := only.query()
			if as != "" {
				q.Set("as", as)
			}
			if force {
				q.Set("force", "1")
			}
			p := newProgress("restored", rate).of(f)
			resp, err := c.Send(ctx, c.Uploader(0), http.MethodPost, "backup", q, &sending{f, ctx, p, 0})
			p.end()
			if err != nil {
				if ctx.Err() != nil {
					err = errors.New("interrupted: " + allOrNothing)
				} else if errors.Is(err, syscall.ECONNRESET) || errors.Is(err, syscall.EPIPE) || errors.Is(err, io.EOF) {
					err = fmt.Errorf("lost the connection to the node at %s: %s", c.At, allOrNothing)
				}
				return err
			}
			defer resp.Body.Close()
			var r backup.Restored
			if err := json.NewDecoder(resp.Body).Decode(&r); err != nil {
				return fmt.Errorf("failed to read the restore result from the node at %s: %w", c.At, err)
			}
			if as == "" { // the result has the new name
				only.warnUnmatched(r.Contents)
			}
			return restored(&r, asJSON)
		},
	}
	c.Flags(cmd)
	only.flags(cmd, "restore")
	cmd.Flags().StringVar(&as, "as", "", "new name for the restored topic or queue (select exactly one)")
	cmd.Flags().BoolVar(&force, "force", false, "overwrite existing topics and queues")
	cmd.Flags().IntVar(&rate, "rate", backup.DefaultRate, "maximum transfer rate in MB/s, to limit the impact on clients (0: unlimited)")
	cmd.Flags().BoolVar(&asJSON, "json", false, "output as JSON")
	return cmd
}

// openVerifiedBackup opens the backup to restore. It verifies a file first, so that nothing is sent if that is corrupt.
func openVerifiedBackup(path string, wanted *backup.Choice) (*os.File, error) {
	path, err := chooseBackup(path, wanted)
	if err != nil {
		return nil, err
	}
	f, err := readBackup(path)
	if err != nil || f == os.Stdin {
		return f, err
	}
	if _, err = archive.Verify(bufio.NewReaderSize(f, 1<<20), nil); err == nil {
		_, err = f.Seek(0, io.SeekStart)
	}
	if err != nil {
		f.Close()
		return nil, fmt.Errorf("%s: %w", f.Name(), err)
	}
	return f, nil
}

// sending is a backup on its way to a node.
type sending struct {
	f   *os.File
	ctx context.Context
	p   *progress
	at  int64
}

func (s *sending) Read(b []byte) (int, error) {
	n, err := s.f.Read(b)
	s.at += int64(n)
	s.p.at(s.ctx, s.at)
	return n, err
}

// restored says what was restored.
func restored(r *backup.Restored, asJSON bool) error {
	if asJSON {
		if err := term.PrintJSON(r); err != nil {
			return err
		}
		return lacking(r.Lacks)
	}
	w := wrote{Report: &backup.Report{Contents: r.Contents, Messages: r.Messages}}
	term.Printf("Restored %s.\n", w.line())
	for _, n := range r.Notes {
		term.Println("Note:", term.Text(n)+".")
	}
	return lacking(r.Lacks)
}

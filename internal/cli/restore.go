package cli

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strconv"
	"syscall"

	"github.com/spf13/cobra"

	"trine/internal/backup"
	"trine/internal/backup/archive"
	"trine/internal/cli/remote"
	"trine/internal/cli/term"
	"trine/internal/service/operation"
)

// allOrNothing is what is known about a restore whose result did not arrive.
const allOrNothing = "the restore is atomic, but its outcome is unknown; check for a restored topic or queue, " +
	"and run the restore again if it is missing"

func backupRestoreCommand() *cobra.Command {
	var c client
	var only chosen
	var as string
	var force bool
	var rate transferRate
	cmd := &cobra.Command{
		Use:   "restore FILE|DIRECTORY|-",
		Short: "Restore a backup into a running cluster",
		Long: "Restore a backup into a running cluster of any size, through any node. If you specify a directory, the\n" +
			"newest backup in it that has everything to be restored is used.\n\n" +
			"If the cluster is empty, everything is restored: users, permissions, policies, consumer offsets, and\n" +
			"messages with their original offsets. If the cluster already has data, use --topic and --queue to select\n" +
			"the topics and queues to restore. With only --vhost, a deleted virtual host is restored with its definitions.\n\n" +
			"Clients see no changes until the whole backup has been transferred and verified. If the restore is\n" +
			"interrupted, run it again. Use --dry-run to see what --force would delete.",
		Example: "  trine backup restore /var/backups/trine/\n  trine backup restore /var/backups/trine/ --topic orders " +
			"--as orders-old\n  ssh backups 'cat today.trinebackup' | trine backup restore -",
		Args: term.OneArg("a backup file or directory", "/var/backups/trine/"),
	}
	changer := c.Changer(cmd, remote.Destroys)
	cmd.RunE = func(_ *cobra.Command, args []string) error {
		f, err := openVerifiedBackup(args[0], only.choice())
		if err != nil {
			return err
		}
		defer f.Close()
		q := only.query()
		if only.host != "" && only.choice().All() { // a node of the previous release then restores only the queues
			q.Set("queue", "*")
			q.Set("whole_vhost", "true")
		}
		if as != "" {
			q.Set("as", as)
		}
		if force {
			q.Set("force", "1")
		}
		var r backup.Restored
		changer.Output = &r
		err = changer.Run(func(io.Writer) { printRestored(&r, changer.Plan.Warnings) }, remote.Request{Path: "backup", Query: q,
			Plan: func(path string, p *operation.Plan) error { return c.planRestore(path, q, f, changer.DryRun, p) },
			Send: func(q url.Values) error { return c.restore(q, f, rate, &r) }})
		return cmp.Or(err, lacking(r.Lacks))
	}
	c.Flags(cmd)
	only.flags(cmd, "restore")
	cmd.Flags().StringVar(&as, "as", "", "new name for the restored topic or queue (select exactly one)")
	cmd.Flags().BoolVar(&force, "force", false, "overwrite existing topics and queues")
	rate.flag(cmd)
	return cmd
}

// planRestore requests the plan. Of a file, it sends only the ends. A pipe can be read only once, so only a dry run sends it.
func (c *client) planRestore(path string, q url.Values, f *os.File, dryRun bool, p *operation.Plan) error {
	if f == os.Stdin && !dryRun {
		p.Add(operation.Change{Action: operation.Run, Text: "Restore the backup on standard input"})
		return nil
	}
	if f == os.Stdin {
		return c.upload(context.Background(), path, q, f, p)
	}
	info, err := f.Stat()
	if err != nil {
		return err
	}
	excerpt, err := backup.Excerpt(f, info.Size())
	if err != nil {
		return err
	}
	q = maps.Clone(q)
	q.Set("size", strconv.FormatInt(info.Size(), 10))
	return c.upload(context.Background(), path, q, bytes.NewReader(excerpt), p)
}

func (c *client) restore(q url.Values, f *os.File, rate transferRate, r *backup.Restored) error {
	ctx, stop := term.UntilInterrupted()
	defer stop()
	p := newProgress("restored", rate).of(f)
	defer p.end()
	switch err := c.upload(ctx, "backup", q, &sending{f, ctx, p, 0}, r); {
	case err != nil && ctx.Err() != nil:
		return errors.New("interrupted: " + allOrNothing)
	case errors.Is(err, syscall.ECONNRESET) || errors.Is(err, syscall.EPIPE) || errors.Is(err, io.EOF):
		return fmt.Errorf("lost the connection to the node at %s: %s", c.At, allOrNothing)
	default:
		return err
	}
}

func (c *client) upload(ctx context.Context, path string, q url.Values, body io.Reader, result any) error {
	resp, err := c.Send(ctx, c.Uploader(0), http.MethodPost, path, q, body)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if err := json.NewDecoder(resp.Body).Decode(result); err != nil {
		return fmt.Errorf("failed to read the response of the node at %s: %w", c.At, err)
	}
	return nil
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

// printRestored prints the result, without the notes that were already printed as warnings.
func printRestored(r *backup.Restored, warnings []string) {
	w := wrote{Report: &backup.Report{Contents: r.Contents, Messages: r.Messages}}
	term.Printf("Restored %s.\n", w.line())
	for _, n := range r.Notes {
		if !slices.Contains(warnings, n) {
			term.Println("Note:", term.Text(n)+".")
		}
	}
}

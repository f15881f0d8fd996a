package cli

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"trine/internal/backup"
	"trine/internal/backup/archive"
	"trine/internal/cli/term"
	"trine/internal/util/atomicfile"
	"trine/internal/util/english"
)

// BackupCommand returns trine backup and its subcommands.
func BackupCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "backup",
		Short: "Back up and restore a running cluster",
		Long: "Back up and restore a running cluster. A backup contains messages, definitions, settings and users,\n" +
			"including password hashes. It is written to a single file that only its owner can read, or to a pipe (-).",
	}
	cmd.AddCommand(backupCreateCommand(), backupRestoreCommand(), backupVerifyCommand(), backupListCommand())
	return cmd
}

// chosen are the flags that name topics and queues.
type chosen struct {
	topics, queues []string
	host           string
}

func (c *chosen) flags(cmd *cobra.Command, verb string) {
	cmd.Flags().StringSliceVar(&c.topics, "topic", nil, "topics to "+verb+"; * matches any characters, "+
		"and a kafka/ or rocketmq/ prefix selects the protocol")
	cmd.Flags().StringSliceVar(&c.queues, "queue", nil, "AMQP queues and streams to "+verb+"; * matches any characters")
	cmd.Flags().StringVar(&c.host, "vhost", "", "virtual host for --queue (default: all)")
}

func (c *chosen) choice() *backup.Choice {
	return &backup.Choice{Topics: c.topics, Queues: c.queues, Host: c.host}
}

func (c *chosen) query() url.Values {
	q := url.Values{"topic": c.topics, "queue": c.queues}
	if c.host != "" {
		q.Set("vhost", c.host)
	}
	return q
}

func backupCreateCommand() *cobra.Command {
	var c client
	var only chosen
	var plain, localOnly, asJSON bool
	var rate transferRate
	var keep int
	cmd := &cobra.Command{
		Use:   "create FILE|DIRECTORY|-",
		Short: "Back up a running cluster",
		Long: "Back up a running cluster through any node. The backup contains every message that was confirmed to its\n" +
			"publisher before the backup started, except messages that consumers have already acknowledged in a queue.\n" +
			"If the destination is a directory, the backup is written there with a timestamp in its file name.\n\n" +
			"Messages in tiered storage are included, and the command fails if they cannot be read.\n" +
			"If the backup is written but is incomplete, the command lists what is missing and exits with code 1.",
		Example: "  trine backup create /var/backups/trine/\n  trine backup create orders.trinebackup --topic 'orders*'\n" +
			"  trine backup create - | ssh backups 'cat > today.trinebackup'",
		Args: term.OneArg("the destination", "/var/backups/trine/"),
		RunE: func(cmd *cobra.Command, args []string) error {
			ctx, stop := term.UntilInterrupted()
			defer stop()
			out, err := openBackup(args[0], time.Now())
			if err != nil {
				return err
			}
			defer out.discard()
			if cmd.Flags().Changed("keep") && (keep < 1 || out.started.IsZero()) {
				return errors.New("--keep requires a directory as the destination, and a number of at least 1")
			}
			q := only.query()
			if localOnly {
				q.Set("local_only", "1")
			}
			notices := term.Stdout
			if asJSON || out.path == "-" {
				notices = term.Stderr
			}
			p := newProgress("backed up", rate)
			contents, err := c.backUp(ctx, q, out, notices, !plain, p)
			p.end()
			if err == nil {
				err = out.keep()
			}
			if err != nil {
				if ctx.Err() != nil {
					err = errors.New("interrupted; the partial backup was discarded")
				}
				return err
			}
			report := backup.NewReport(contents)
			report.Notes = only.choice().Unmatched(report.Contents)
			for _, note := range report.Notes {
				term.Warn("%s", term.Text(note))
			}
			c.recordBackup(out.path, report)
			if err := reported(&wrote{File: out.path, Report: report, Bytes: out.size}, asJSON, out.path == "-"); err != nil || keep == 0 {
				return err
			}
			return removeOldBackups(out.path, keep, notices)
		},
	}
	c.Flags(cmd)
	only.flags(cmd, "back up")
	cmd.Flags().IntVar(&keep, "keep", 0, "number of complete backups to keep in the directory; older ones are removed (default: all)")
	cmd.Flags().BoolVar(&localOnly, "local-only", false, "omit the messages that are only in tiered storage")
	cmd.Flags().BoolVar(&plain, "uncompressed", false, "disable zstd compression")
	rate.flag(cmd)
	cmd.Flags().BoolVar(&asJSON, "json", false, "output as JSON")
	return cmd
}

// backUp writes what a node sends, once each piece is checked.
func (c *client) backUp(ctx context.Context, q url.Values, out, notices io.Writer, compress bool, p *progress) (
	*archive.Contents, error) {
	resp, err := c.Send(ctx, &http.Client{}, http.MethodGet, "backup", q, nil)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	if size, err := strconv.ParseInt(resp.Header.Get(backup.RemoteBytesHeader), 10, 64); err == nil {
		fmt.Fprintf(notices, "The backup reads about %s from tiered storage; to omit that, use --local-only.\n", sized(size))
	}
	w, err := archive.NewWriter(out, compress)
	if err != nil {
		return nil, err
	}
	contents, err := archive.Verify(bufio.NewReaderSize(resp.Body, 64<<10), func(a *archive.Reader, k archive.Kind,
		data []byte) error {
		p.at(ctx, a.Bytes())
		if k == archive.KindContents {
			return w.End(data)
		}
		return w.Write(k, data)
	})
	if errors.Is(err, archive.ErrCut) {
		err = fmt.Errorf("the node at %s closed the connection before the backup was complete; retry, or use another node with --http", c.At)
	}
	return contents, err
}

// backupFile is a backup that is being written; it has its name once it is whole.
type backupFile struct {
	*os.File
	path string // "-": the standard output
	size int64

	started time.Time // zero if the user has specified the file name
}

func openBackup(to string, now time.Time) (*backupFile, error) {
	if to == "-" {
		out, redirected := term.Binary()
		if !redirected {
			return nil, errors.New("refusing to write a backup to a terminal; specify a file or redirect the output")
		}
		return &backupFile{File: out, path: to}, nil
	}
	var started time.Time
	if i, err := os.Stat(to); err == nil && i.IsDir() || strings.HasSuffix(to, "/") {
		if err := os.MkdirAll(to, 0o700); err != nil {
			return nil, err
		}
		to, started = unusedBackupPath(to, now), now
	}
	if _, err := os.Lstat(to); !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("%s already exists; specify another file or a directory", to)
	}
	f, err := os.CreateTemp(filepath.Dir(to), "."+filepath.Base(to)+".*.part") // readable by its owner alone
	return &backupFile{File: f, path: to, started: started}, err
}

// unusedBackupPath returns the path for a backup in a directory, with the first unused timestamp from t on.
func unusedBackupPath(dir string, t time.Time) string {
	for ; ; t = t.Add(time.Second) {
		path := filepath.Join(dir, backup.FileName(t))
		if _, err := os.Lstat(path); err != nil {
			return path
		}
	}
}

func (f *backupFile) Write(b []byte) (int, error) {
	n, err := f.File.Write(b)
	f.size += int64(n)
	return n, err
}

// keep moves the file to its final name. Unlike atomicfile.Commit, it does not replace another backup.
func (f *backupFile) keep() error {
	if f.path == "-" {
		return nil
	}
	if err := errors.Join(f.Sync(), f.Close()); err != nil {
		return err
	}
	err := os.Link(f.Name(), f.path)
	for errors.Is(err, fs.ErrExist) && !f.started.IsZero() { // another backup started in the same second
		f.started = f.started.Add(time.Second)
		f.path = unusedBackupPath(filepath.Dir(f.path), f.started)
		err = os.Link(f.Name(), f.path)
	}
	if err != nil && !errors.Is(err, errors.ErrUnsupported) && !errors.Is(err, syscall.EPERM) {
		return fmt.Errorf("failed to rename the backup file: %w", err)
	} else if err != nil { // of file systems without links
		if err := os.Rename(f.Name(), f.path); err != nil {
			return err
		}
	}
	return atomicfile.SyncDir(filepath.Dir(f.path))
}

func (f *backupFile) discard() {
	if f.path != "-" {
		atomicfile.Discard(f.File)
	}
}

// wrote is what trine backup says of a backup, with --json too.
type wrote struct {
	File  string `json:"file,omitempty"`
	Bytes int64  `json:"bytes,omitempty"`
	*backup.Report
}

// line says in one line what a backup has.
func (w *wrote) line() string {
	var topics, queues int
	var omitted int64
	for i := range w.Contents {
		if omitted += w.Contents[i].Omitted; w.Contents[i].Kind == "queue" {
			queues++
		} else {
			topics++
		}
	}
	s := fmt.Sprintf("%s, %s, %s", english.Count(topics, "topic"), english.Count(queues, "queue"), english.Count(w.Messages, "message"))
	if len(w.Only) > 0 {
		s += "; only " + strings.Join(w.Only, ", ")
	}
	if omitted > 0 {
		s += "; omits " + english.Count(omitted, "offset") + " of remote history"
	}
	return s
}

// reported says what was written; an error if it lacks something. quiet: the standard output has other uses.
func reported(w *wrote, asJSON, quiet bool) error {
	if asJSON && !quiet {
		if err := term.PrintJSON(w); err != nil {
			return err
		}
	} else if !quiet {
		term.Printf("%s: %s, %s\n", w.File, w.line(), sized(w.Bytes))
	}
	return lacking(w.Lacks)
}

// lacking says what a backup lacks.
func lacking(lines []string) error {
	if len(lines) == 0 {
		return nil
	}
	fmt.Fprintln(term.Stderr, "trine: the backup is incomplete:")
	for _, l := range lines {
		fmt.Fprintln(term.Stderr, "  "+term.Text(l))
	}
	return term.ErrReported
}

// sized gives a number of bytes for people.
func sized(n int64) string {
	unit, v := 0, float64(n)
	for units := 4; v >= 1000 && unit < units; unit++ {
		v /= 1000
	}
	if unit == 0 {
		return fmt.Sprintf("%d B", n)
	}
	return fmt.Sprintf("%.1f %cB", v, "kMGT"[unit-1])
}

func backupVerifyCommand() *cobra.Command {
	var asJSON bool
	cmd := &cobra.Command{
		Use:   "verify FILE|DIRECTORY|-",
		Short: "Verify a backup and list its contents",
		Long: "Read an entire backup, verify its checksums and message counts, and list its contents. No cluster is required.\n" +
			"For a directory, only the newest backup is verified.",
		Args: term.OneArg("a backup file", "orders"+backup.FileSuffix),
		RunE: func(_ *cobra.Command, args []string) error {
			f, err := readBackup(args[0])
			if err != nil {
				return err
			}
			defer f.Close()
			p := newProgress("verified", 0).of(f)
			contents, err := archive.Verify(bufio.NewReaderSize(f, 1<<20), func(a *archive.Reader, _ archive.Kind,
				_ []byte) error {
				p.at(context.Background(), a.Bytes())
				return nil
			})
			p.end()
			if err != nil {
				return fmt.Errorf("%s: %w", f.Name(), err)
			}
			w := &wrote{File: f.Name(), Report: backup.NewReport(contents), Bytes: p.bytes}
			if asJSON {
				if err := term.PrintJSON(w); err != nil {
					return err
				}
				return lacking(w.Lacks)
			}
			w.print()
			return lacking(w.Lacks)
		},
	}
	cmd.Flags().BoolVar(&asJSON, "json", false, "output as JSON")
	return cmd
}

func readBackup(path string) (*os.File, error) {
	if path == "-" {
		return os.Stdin, nil
	}
	path, err := latest(path)
	if err != nil {
		return nil, err
	}
	return os.Open(path)
}

// latest gives the last backup of a directory, or path itself.
func latest(path string) (string, error) {
	if i, err := os.Stat(path); err != nil || !i.IsDir() {
		return path, err
	}
	all, err := backupsIn(path)
	if err == nil && len(all) == 0 {
		err = fmt.Errorf("no backups found in %s (expected *%s files)", path, backup.FileSuffix)
	}
	if err != nil {
		return "", err
	}
	return all[len(all)-1], nil
}

// backupsIn gives the backups of a directory, the oldest first: their names are times.
func backupsIn(dir string) ([]string, error) {
	es, err := os.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	var all []string
	for _, e := range es {
		if n := e.Name(); strings.HasSuffix(n, backup.FileSuffix) && !strings.HasPrefix(n, ".") {
			all = append(all, filepath.Join(dir, n))
		}
	}
	slices.Sort(all)
	return all, nil
}

func backupListCommand() *cobra.Command {
	var asJSON bool
	cmd := &cobra.Command{
		Use:   "list FILE|DIRECTORY",
		Short: "List the contents of a backup, or the backups in a directory",
		Long: "List the contents of a backup, or the backups in a directory. Only the index of each backup is read;\n" +
			"use trine backup verify to check the data.",
		Args: term.OneArg("a backup file or directory", "/var/backups/trine/"),
		RunE: func(_ *cobra.Command, args []string) error {
			files := args
			i, err := os.Stat(args[0])
			if err == nil && i.IsDir() {
				files, err = backupsIn(args[0])
			}
			if err != nil {
				return err
			}
			all, failed := []*wrote{}, error(nil)
			for _, f := range files {
				w, err := look(f)
				if err != nil {
					fmt.Fprintf(term.Stderr, "trine: %s: %v\n", f, err)
					failed = term.ErrReported
					continue
				}
				all = append(all, w)
			}
			switch {
			case asJSON:
				return errors.Join(term.PrintJSON(all), failed)
			case i.IsDir() && len(files) == 0:
				term.Printf("No backups found in %s (expected *%s files).\n", args[0], backup.FileSuffix)
			case i.IsDir():
				for _, w := range all {
					term.Printf("%s: %s, %s%s\n", w.File, w.line(), sized(w.Bytes), strings.Repeat(" (incomplete)",
						min(len(w.Lacks), 1)))
				}
			case len(all) > 0:
				all[0].print()
			}
			return failed
		},
	}
	cmd.Flags().BoolVar(&asJSON, "json", false, "output as JSON")
	return cmd
}

// look reads the end of a backup.
func look(path string) (*wrote, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	i, err := f.Stat()
	if err != nil {
		return nil, err
	}
	c, err := archive.ReadContents(f, i.Size())
	if err != nil {
		return nil, err
	}
	return &wrote{File: path, Report: backup.NewReport(c), Bytes: i.Size()}, nil
}

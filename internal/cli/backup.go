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
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"trine/internal/admin/backup"
	"trine/internal/admin/backup/archive"
	"trine/internal/cli/term"
)

// backupSuffix is what files in a directory of backups end with.
const backupSuffix = ".trinebackup"

// BackupCommand returns trine backup and its subcommands.
func BackupCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "backup",
		Short: "Back up and restore a running cluster",
		Long: "Back up and restore a running cluster: messages, and all that is declared and configured, users with\n" +
			"their passwords' hashes among it. A backup is one file, or a pipe (-), and its owner alone may read it.",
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
	cmd.Flags().StringSliceVar(&c.topics, "topic", nil, verb+" only topics of these names; * stands for any "+
		"characters, and kafka/ or rocketmq/ before a name means only theirs")
	cmd.Flags().StringSliceVar(&c.queues, "queue", nil, verb+" only AMQP queues and streams of these names, likewise")
	cmd.Flags().StringVar(&c.host, "vhost", "", "the virtual host of --queue (default: any)")
}

func (c *chosen) query() url.Values {
	q := url.Values{"topic": c.topics, "queue": c.queues}
	if c.host != "" {
		q.Set("vhost", c.host)
	}
	return q
}

// untilInterrupted gives a context that ends with SIGINT or SIGTERM.
func untilInterrupted() (context.Context, context.CancelFunc) {
	return signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
}

func backupCreateCommand() *cobra.Command {
	var c client
	var only chosen
	var plain, asJSON bool
	var rate int
	cmd := &cobra.Command{
		Use:   "create FILE|DIRECTORY|-",
		Short: "Back up a running cluster",
		Long: "Back up a running cluster through any of its nodes. Every message that was confirmed before the backup\n" +
			"began is in it, unless a consumer had acknowledged it. In a directory the file is named after the time.\n\n" +
			"The exit code is 1 also where the backup was written, but lacks something; what, is said.",
		Example: "  trine backup create /var/backups/trine/\n  trine backup create orders.trinebackup --topic 'orders*'\n" +
			"  trine backup create - | ssh backups 'cat > today.trinebackup'",
		Args: term.OneArg("where to write", "/var/backups/trine/"),
		RunE: func(_ *cobra.Command, args []string) error {
			ctx, stop := untilInterrupted()
			defer stop()
			out, err := openBackup(args[0], time.Now())
			if err != nil {
				return err
			}
			defer out.discard()
			p := newProgress("backed up", rate)
			contents, err := c.backUp(ctx, only.query(), out, !plain, p)
			p.end()
			if err == nil {
				err = out.keep()
			}
			if err != nil {
				if ctx.Err() != nil {
					err = errors.New("interrupted: nothing is kept")
				}
				return err
			}
			return reported(&wrote{File: out.path, contents: contents, Bytes: out.size}, asJSON, out.path == "-")
		},
	}
	c.flags(cmd)
	only.flags(cmd, "back up")
	cmd.Flags().BoolVar(&plain, "uncompressed", false, "do not compress (default: zstd)")
	cmd.Flags().IntVar(&rate, "rate", defaultRate, "MB a second at the most, so that clients do not wait; 0: no limit")
	cmd.Flags().BoolVar(&asJSON, "json", false, "say as JSON what was written")
	return cmd
}

// defaultRate is how many MB a second a transfer takes where nobody says.
const defaultRate = 50

// backUp writes what a node sends, once each piece is checked.
func (c *client) backUp(ctx context.Context, q url.Values, out io.Writer, compress bool, p *progress) (
	*archive.Contents, error) {
	resp, err := c.send(ctx, &http.Client{}, http.MethodGet, "backup", q, nil)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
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
		err = fmt.Errorf("the node at %s ended before the backup was whole: try again, or ask another node with --http", c.At)
	}
	return contents, err
}

// backupFile is a backup that is being written; it has its name once it is whole.
type backupFile struct {
	*os.File
	path string // "-": the standard output
	size int64
}

func openBackup(to string, now time.Time) (*backupFile, error) {
	if to == "-" {
		out, redirected := term.Binary()
		if !redirected {
			return nil, errors.New("a backup is not written to a terminal: name a file, or a pipe behind this command")
		}
		return &backupFile{File: out, path: to}, nil
	}
	if i, err := os.Stat(to); err == nil && i.IsDir() || strings.HasSuffix(to, "/") {
		if err := os.MkdirAll(to, 0o700); err != nil {
			return nil, err
		}
		dir := to
		for taken := true; taken; now = now.Add(time.Second) {
			to = filepath.Join(dir, now.UTC().Format("2006-01-02T15-04-05Z")+backupSuffix)
			_, err := os.Lstat(to)
			taken = err == nil
		}
	}
	if _, err := os.Lstat(to); !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("%s is there already: name another file, or a directory", to)
	}
	f, err := os.CreateTemp(filepath.Dir(to), "."+filepath.Base(to)+".*.part") // readable by its owner alone
	return &backupFile{File: f, path: to}, err
}

func (f *backupFile) Write(b []byte) (int, error) {
	n, err := f.File.Write(b)
	f.size += int64(n)
	return n, err
}

// keep gives the file its name.
func (f *backupFile) keep() error {
	if f.path == "-" {
		return nil
	}
	if err := errors.Join(f.Sync(), f.Close()); err != nil {
		return err
	}
	if err := os.Link(f.Name(), f.path); err != nil && !errors.Is(err, errors.ErrUnsupported) && !errors.Is(err, syscall.EPERM) {
		return fmt.Errorf("name the backup: %w", err)
	} else if err != nil { // of file systems without links
		if err := os.Rename(f.Name(), f.path); err != nil {
			return err
		}
	}
	d, err := os.Open(filepath.Dir(f.path))
	if err != nil {
		return err
	}
	defer d.Close()
	_ = d.Sync() // not every file system does that
	return nil
}

func (f *backupFile) discard() {
	if f.path != "-" {
		f.Close()
		os.Remove(f.Name())
	}
}

// wrote is what trine backup says of a backup, with --json too.
type wrote struct {
	File     string           `json:"file,omitempty"`
	Bytes    int64            `json:"bytes,omitempty"`
	Begun    time.Time        `json:"begun"`
	Ended    time.Time        `json:"ended"`
	Release  string           `json:"release"`
	Only     []string         `json:"only,omitempty"`
	Topics   []backup.Summary `json:"contents"`
	Messages int64            `json:"messages"`
	Lacks    []string         `json:"lacks"`

	contents *archive.Contents
}

func (w *wrote) fill() {
	c := w.contents
	w.Begun, w.Ended = time.UnixMilli(int64(c.At)).UTC(), time.UnixMilli(int64(c.Ended)).UTC()
	w.Release, w.Only, w.Topics, w.Lacks = c.Release, c.Only, backup.Summarize(c), backup.Lacks(c)
	if w.Lacks == nil {
		w.Lacks = []string{}
	}
	for i := range w.Topics {
		w.Messages += w.Topics[i].Messages
	}
}

// line says in one line what a backup has.
func (w *wrote) line() string {
	var topics, queues int
	for i := range w.Topics {
		if w.Topics[i].Kind == "queue" {
			queues++
		} else {
			topics++
		}
	}
	s := fmt.Sprintf("%s, %s, %s", counted(topics, "topic"), counted(queues, "queue"), counted(int(w.Messages), "message"))
	if len(w.Only) > 0 {
		s += "; only " + strings.Join(w.Only, ", ")
	}
	return s
}

func counted(n int, what string) string {
	if n == 1 {
		return "1 " + what
	}
	return fmt.Sprintf("%d %ss", n, what)
}

// reported says what was written; an error if it lacks something. quiet: the standard output has other uses.
func reported(w *wrote, asJSON, quiet bool) error {
	w.fill()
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
	fmt.Fprintln(term.Stderr, "trine: the backup is not complete. It lacks:")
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
		Use:   "verify FILE|-",
		Short: "Read a backup whole and say what is in it",
		Long:  "Read a backup whole, check all checksums and counts, and say what is in it. No cluster is needed.",
		Args:  term.OneArg("a backup", "orders"+backupSuffix),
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
			w := &wrote{File: f.Name(), contents: contents, Bytes: p.bytes}
			w.fill()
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
	cmd.Flags().BoolVar(&asJSON, "json", false, "as JSON")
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
		err = fmt.Errorf("no file in %s ends with %s", path, backupSuffix)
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
		if n := e.Name(); strings.HasSuffix(n, backupSuffix) && !strings.HasPrefix(n, ".") {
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
		Short: "List what is in a backup, or the backups in a directory",
		Long:  "List what is in a backup, or the backups in a directory. Only their ends are read: verify reads all.",
		Args:  term.OneArg("a backup or a directory with some", "/var/backups/trine/"),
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
				term.Printf("No file in %s ends with %s.\n", args[0], backupSuffix)
			case i.IsDir():
				for _, w := range all {
					term.Printf("%s: %s, %s%s\n", w.File, w.line(), sized(w.Bytes), strings.Repeat(" (not complete)",
						min(len(w.Lacks), 1)))
				}
			case len(all) > 0:
				all[0].print()
			}
			return failed
		},
	}
	cmd.Flags().BoolVar(&asJSON, "json", false, "as JSON")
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
	w := &wrote{File: path, contents: c, Bytes: i.Size()}
	w.fill()
	return w, nil
}

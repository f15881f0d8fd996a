package main

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"
)

// platform is what a program is built for.
type platform struct{ os, arch string }

var platforms = []platform{{"linux", "amd64"}, {"linux", "arm64"}, {"darwin", "amd64"}, {"darwin", "arm64"}}

// release is what is being built.
type release struct {
	source  string // the checkout
	out     string
	version string
	commit  string
	date    time.Time // of the commit: the same source gives the same files
}

func main() {
	r := release{}
	only, program := "", ""
	flag.StringVar(&r.source, "source", "..", "source directory")
	flag.StringVar(&r.out, "out", "../dist", "output directory")
	flag.StringVar(&r.version, "version", "", "release number (default: the constant in cmd/trine/version.go)")
	flag.StringVar(&only, "only", "", "platform to build, for example linux/amd64 (default: all)")
	flag.StringVar(&program, "deb-of", "", "binary for this machine to wrap in a deb package, for tests; nothing else is built")
	flag.Parse()
	build := func() error { return r.build(only) }
	if program != "" {
		build = func() error { return r.testPackage(program) }
	}
	if err := build(); err != nil {
		fmt.Fprintln(os.Stderr, "release:", err)
		os.Exit(1)
	}
}

func (r *release) build(only string) error {
	if err := r.identify(); err != nil {
		return err
	}
	if err := os.MkdirAll(r.out, 0o755); err != nil {
		return err
	}
	wanted := slices.DeleteFunc(slices.Clone(platforms),
		func(p platform) bool { return only != "" && only != p.os+"/"+p.arch })
	if len(wanted) == 0 {
		return fmt.Errorf("unknown platform %q for -only (use one of %v)", only, platforms)
	}
	deploy, err := r.deploy()
	if err != nil {
		return err
	}
	chart, err := r.chart()
	if err != nil {
		return fmt.Errorf("package the Helm chart: %w", err)
	}
	made := []string{deploy, chart}
	for _, p := range wanted {
		files, err := r.forPlatform(p)
		if err != nil {
			return fmt.Errorf("%s/%s: %w", p.os, p.arch, err)
		}
		made = append(made, files...)
	}
	return r.sums(made)
}

// identify finds out which release and commit the checkout has.
func (r *release) identify() error {
	last, err := r.git("log", "-1", "--format=%H %cI")
	if err != nil {
		return err
	}
	var date string
	r.commit, date, _ = strings.Cut(last, " ")
	if r.date, err = time.Parse(time.RFC3339, date); err != nil {
		return err
	}
	if r.version == "" {
		r.version, err = r.sourceVersion()
	}
	return err
}

// sourceVersion returns the release number that the source tree declares.
func (r *release) sourceVersion() (string, error) {
	file := filepath.Join(r.source, "cmd", "trine", "version.go")
	text, err := os.ReadFile(file)
	if err != nil {
		return "", err
	}
	m := regexp.MustCompile(`(?m)^const release = "(.+)"$`).FindSubmatch(text)
	if m == nil {
		return "", fmt.Errorf("%s does not declare the constant release; specify a version with -version", file)
	}
	return string(m[1]), nil
}

func (r *release) git(args ...string) (string, error) {
	cmd := exec.Command("git", append([]string{"-C", r.source}, args...)...)
	b, err := cmd.Output()
	if exit := (*exec.ExitError)(nil); errors.As(err, &exit) {
		err = fmt.Errorf("git %s: %s", args[0], strings.TrimSpace(string(exit.Stderr)))
	}
	return strings.TrimSpace(string(b)), err
}

// forPlatform builds the programs of one platform and packs them in every way it knows.
func (r *release) forPlatform(p platform) ([]string, error) {
	dir, err := os.MkdirTemp("", "trine-release-")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(dir)
	fmt.Println("building", p.os, p.arch)
	if err := r.compile(p, filepath.Join(dir, "trine"), "nodrill"); err != nil {
		return nil, err
	}
	if err := r.compile(p, filepath.Join(dir, "trine-drill"), ""); err != nil {
		return nil, err
	}
	if err := errors.Join(r.licences(filepath.Join(dir, "LICENSES")), r.documents(dir),
		os.CopyFS(filepath.Join(dir, "share", "trine"), os.DirFS(filepath.Join("files", "monitoring")))); err != nil {
		return nil, err
	}
	archive, err := r.archive(p, dir)
	if err != nil {
		return nil, err
	}
	materials, err := r.materials(p, dir)
	if err != nil || p.os != "linux" {
		return []string{archive, materials}, err
	}
	packages, err := r.packages(p, dir, "deb", "rpm")
	if err != nil {
		return nil, err
	}
	image, err := r.image(p, dir)
	return append(packages, archive, materials, image), err
}

// documents writes man pages and shells' completions into share/ of dir.
func (r *release) documents(dir string) error {
	cmd := r.goCommand("run", "-tags", "documents", "./cmd/trine", "documents", dir)
	cmd.Dir = r.source
	cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
	return cmd.Run()
}

// flags tell a program which release it is. Its symbols stay, by which govulncheck sees what is called.
func (r *release) flags() string {
	return fmt.Sprintf("-w -X main.version=%s -X main.commit=%s -X main.date=%s", r.version, r.commit,
		r.date.UTC().Format(time.RFC3339))
}

// goCommand returns a go command with the compiler flags of `make build`, so that both share the build cache.
func (r *release) goCommand(verb string, args ...string) *exec.Cmd {
	return exec.Command("go", append([]string{verb, "-trimpath", "-gcflags=all=-dwarf=false", "-ldflags", r.flags()}, args...)...)
}

func (r *release) compile(p platform, to, tags string) error {
	to, err := filepath.Abs(to)
	if err != nil {
		return err
	}
	cmd := r.goCommand("build", "-tags", tags, "-o", to, "./cmd/trine")
	cmd.Dir = r.source
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0", "GOOS="+p.os, "GOARCH="+p.arch)
	cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
	return cmd.Run()
}

func (r *release) path(format string, args ...any) string {
	return filepath.Join(r.out, fmt.Sprintf(format, args...))
}

package main

import (
	"archive/tar"
	"compress/gzip"
	"crypto/sha256"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
)

// licenseFiles returns the paths of Trine's license and notice, and of the third-party licenses in dir.
func (r *release) licenseFiles(dir string) []string {
	return []string{filepath.Join(r.source, "LICENSE"), filepath.Join(r.source, "NOTICE"), filepath.Join(dir, "LICENSES")}
}

// manual returns the documentation and the licenses. The pages keep their relative paths, so that links work.
func (r *release) manual(dir string) ([]entry, error) {
	pages, err := filepath.Glob(filepath.Join(r.source, "*.md"))
	if err != nil {
		return nil, err
	}
	all, err := under(r.source, "docs")
	for _, file := range append(pages, r.licenseFiles(dir)...) {
		all = append(all, entry{file, filepath.Base(file), 0o644})
	}
	return all, err
}

// entry is a file in an archive.
type entry struct {
	from, to string
	mode     int64
}

// archive packs the programs as they are.
func (r *release) archive(p platform, dir string) (string, error) {
	var all []entry
	for _, program := range []string{"trine", "trine-drill"} {
		all = append(all, entry{filepath.Join(dir, program), program, 0o755})
	}
	manual, err := r.manual(dir)
	if err != nil {
		return "", err
	}
	shared, err := under(dir, "share")
	if err != nil {
		return "", err
	}
	return r.pack(fmt.Sprintf("trine-%s-%s-%s", r.version, p.os, p.arch), slices.Concat(all, manual, shared))
}

// deploy packs the files for Docker Compose and Kubernetes.
func (r *release) deploy() (string, error) {
	all, err := under(r.source, "deploy")
	if err != nil {
		return "", err
	}
	return r.pack(fmt.Sprintf("trine-%s-deploy", r.version), all)
}

// pack writes an archive with one directory at its top, which has its name.
func (r *release) pack(top string, all []entry) (string, error) {
	return r.packAs(r.path("%s.tar.gz", top), top, all)
}

// packAs writes the archive name, with all entries in the directory top.
func (r *release) packAs(name, top string, all []entry) (string, error) {
	f, err := os.Create(name)
	if err != nil {
		return "", err
	}
	defer f.Close()
	zip := gzip.NewWriter(f)
	t := tar.NewWriter(zip)
	for _, e := range all {
		if err := r.addFile(t, e.from, top+"/"+e.to, e.mode); err != nil {
			return "", err
		}
	}
	if err := t.Close(); err != nil {
		return "", err
	}
	if err := zip.Close(); err != nil {
		return "", err
	}
	return name, f.Close()
}

// under lists the files in a directory of dir, by their paths from there.
func under(dir, name string) (all []entry, err error) {
	err = filepath.WalkDir(filepath.Join(dir, name), func(path string, d fs.DirEntry, err error) error {
		if err == nil && !d.IsDir() {
			to := ""
			to, err = filepath.Rel(dir, path)
			all = append(all, entry{path, to, 0o644})
		}
		return err
	})
	return all, err
}

// addFile writes one file into a tar archive, as root's and as old as the release.
func (r *release) addFile(t *tar.Writer, from, to string, mode int64) error {
	b, err := os.ReadFile(from)
	if err != nil {
		return err
	}
	return r.addBytes(t, b, to, mode)
}

func (r *release) addBytes(t *tar.Writer, b []byte, to string, mode int64) error {
	err := t.WriteHeader(&tar.Header{Name: to, Mode: mode, Size: int64(len(b)), ModTime: r.date, Typeflag: tar.TypeReg})
	if err == nil {
		_, err = t.Write(b)
	}
	return err
}

// materials lists what a platform's program is made of.
func (r *release) materials(p platform, dir string) (string, error) {
	name, err := filepath.Abs(r.path("trine-%s-%s-%s.cdx.json", r.version, p.os, p.arch))
	if err != nil {
		return "", err
	}
	cmd := exec.Command("go", "run", "github.com/CycloneDX/cyclonedx-gomod/cmd/cyclonedx-gomod@v1.10.0",
		"bin", "-json", "-version", r.version, "-output", name, filepath.Join(dir, "trine"))
	cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
	return name, cmd.Run()
}

// sums writes the checksums of all that was made.
func (r *release) sums(files []string) error {
	slices.SortFunc(files, func(a, b string) int { return strings.Compare(filepath.Base(a), filepath.Base(b)) })
	var lines strings.Builder
	for _, name := range files {
		f, err := os.Open(name)
		if err != nil {
			return err
		}
		h := sha256.New()
		_, err = io.Copy(h, f)
		f.Close()
		if err != nil {
			return err
		}
		fmt.Fprintf(&lines, "%x  %s\n", h.Sum(nil), filepath.Base(name))
	}
	fmt.Print(lines.String())
	return os.WriteFile(r.path("SHA256SUMS"), []byte(lines.String()), 0o644)
}

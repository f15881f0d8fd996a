package journal

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"math/rand/v2"
	"syscall"
	"testing"

	"trine/internal/journal/overlay"
	"trine/internal/journal/vfs"
)

func diskWithFiles(t *testing.T) *vfs.MemFS {
	mem := vfs.NewMemFS()
	mem.MkdirAll("d")
	mem.MkdirAll("e")
	for _, name := range []string{"d/b", "d/c", "e/x"} {
		expectError(t, "write", vfs.WriteFile(mem, "d", name, []byte("old "+name)), "")
	}
	return mem
}

func TestUntouchedFSBehavesLikeACopyOfTheDisk(t *testing.T) {
	for seed := range uint64(60) {
		base := diskWithFiles(t)
		before, traced := content(t, base), newTracedFS(base)
		var results [2][]string
		for i, disk := range []vfs.FS{overlay.New(traced), base.Clone()} {
			rng := rand.New(rand.NewPCG(seed, 1))
			name := func() string { return "d/" + string(rune('a'+rng.IntN(4))) }
			log := func(values ...any) { results[i] = append(results[i], fmt.Sprintln(values...)) }
			for range 8 {
				switch n, target := rng.IntN(6), name(); n {
				case 0:
					disk.Remove(target)
				case 1:
					log("rename", disk.Rename(target, name()) == nil)
				case 2:
					vfs.WriteFile(disk, "e", "e/y", []byte("new"))
					f, err := disk.Create(target)
					log("create", err, f.Close())
				default:
					first, err := disk.Open(target)
					if log("open", target, errors.Is(err, fs.ErrNotExist)); err != nil {
						continue
					}
					second, _ := disk.Open(target)
					for range 4 {
						f, pos, b := []vfs.File{first, second}[rng.IntN(2)], rng.Int64N(10), make([]byte, 1+rng.IntN(5))
						switch rng.IntN(5) {
						case 0:
							log(f.WriteAt([]byte("new"), pos))
						case 1:
							log(f.Truncate(pos))
						case 2:
							log(f.Size())
						default:
							n, err := f.ReadAt(b, pos)
							log(b[:n], err)
						}
					}
					log(first.Close(), second.Close())
				}
				log(disk.List("d"))
			}
		}
		expect(t, fmt.Sprint("seed ", seed), results[0], results[1])
		expect(t, "unchanged disk, and open files", fmt.Sprint(maps.Equal(content(t, base), before), traced.open), "true map[]")
	}
}

func TestUntouchedFSReportsErrorsOfTheDisk(t *testing.T) {
	for _, call := range []string{"size b", "read b"} {
		traced := newTracedFS(diskWithFiles(t))
		disk := overlay.New(traced)
		f, _ := disk.Open("d/b")
		traced.fail(syscall.EIO, call, "list d")
		_, err1 := f.WriteAt([]byte("x"), 0)
		_, err2 := disk.List("d")
		for i, err := range []error{err1, err2, f.Truncate(0), disk.Rename("d/b", "d/a")} {
			expectError(t, fmt.Sprint(call, " in operation ", i), err, "input/output error")
		}
		expect(t, "missing directory", fmt.Sprint(disk.List("f")), "[] <nil>")
	}
}

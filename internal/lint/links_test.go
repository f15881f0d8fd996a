package lint

import (
	"fmt"
	"io/fs"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
)

var (
	markdownLink = regexp.MustCompile(`\]\(([^)\s:]+)\)`)
	heading      = regexp.MustCompile(`(?m)^#+ (.*)`)
	notInAnchor  = regexp.MustCompile(`[^\pL\pN_ -]`)
	// pageName matches a page of the manual in a message, a comment or a packaged file.
	pageName = regexp.MustCompile(`\bdocs/[\w/-]+\.md(#[\w-]*\w)?`)
	// sourceFile matches the files that can name a page.
	sourceFile = regexp.MustCompile(`\.(md|go|js|mjs|html|yaml|tpl|txt|txtar|service|toml|py)$`)
)

// anchors returns the anchors that GitHub generates for the headings of a page.
func anchors(page string) (all []string) {
	seen := map[string]int{}
	for _, m := range heading.FindAllStringSubmatch(fence.ReplaceAllString(page, ""), -1) {
		anchor := strings.ReplaceAll(notInAnchor.ReplaceAllString(strings.ToLower(m[1]), ""), " ", "-")
		if seen[anchor]++; seen[anchor] > 1 {
			anchor = fmt.Sprintf("%s-%d", anchor, seen[anchor]-1)
		}
		all = append(all, anchor)
	}
	return all
}

// linkTargets returns the files and anchors that a file refers to, relative to the root of the repository.
func linkTargets(name, text string) (targets []string) {
	for line := range strings.Lines(text) {
		if strings.Contains(line, "docs/") { // much faster than the expression
			targets = append(targets, pageName.FindAllString(line, -1)...)
		}
	}
	if !strings.HasSuffix(name, ".md") {
		return targets
	}
	for _, m := range markdownLink.FindAllStringSubmatch(fence.ReplaceAllString(text, ""), -1) {
		if strings.HasPrefix(m[1], "#") {
			targets = append(targets, name+m[1])
		} else {
			targets = append(targets, path.Join(path.Dir(name), m[1]))
		}
	}
	return targets
}

// brokenLinks returns the references to files or headings that do not exist, and the pages that the index omits.
func brokenLinks(tree fs.FS) (broken []string, err error) {
	const index = "docs/README.md"
	text, err := fs.ReadFile(tree, index)
	if err != nil {
		return nil, err
	}
	indexed := append(linkTargets(index, string(text)), index)
	anchorsOf := map[string][]string{}
	err = fs.WalkDir(tree, ".", func(name string, d fs.DirEntry, err error) error {
		if err == nil && d.IsDir() && (name == ".git" || name == "dist") {
			return fs.SkipDir
		}
		if err != nil || d.IsDir() || !sourceFile.MatchString(name) || name == "internal/lint/links_test.go" {
			return err
		}
		if matches(name, "docs/*.md docs/*/*.md") && !slices.Contains(indexed, name) {
			broken = append(broken, index+": no link to "+name)
		}
		text, err := fs.ReadFile(tree, name)
		for _, target := range linkTargets(name, string(text)) {
			file, anchor, _ := strings.Cut(target, "#")
			if _, err := fs.Stat(tree, file); err != nil {
				broken = append(broken, name+": no file "+file)
			} else if anchor != "" {
				if anchorsOf[file] == nil {
					page, _ := fs.ReadFile(tree, file)
					anchorsOf[file] = anchors(string(page))
				}
				if !slices.Contains(anchorsOf[file], anchor) {
					broken = append(broken, name+": no heading "+target)
				}
			}
		}
		return err
	})
	return broken, err
}

func TestLinksResolve(t *testing.T) {
	broken, err := brokenLinks(os.DirFS(root(t)))
	if err != nil {
		t.Fatal(err)
	}
	for _, b := range broken {
		t.Error(b)
	}
}

func TestBrokenLinksAreFound(t *testing.T) {
	broken, err := brokenLinks(fstest.MapFS{
		"docs/README.md": {Data: []byte("# Index\n[a](a/A.md) [b](a/A.md#use-it-10-1) [c](a/A.md#code) [d](B.md) [e](https://example.com)")},
		"docs/a/A.md":    {Data: []byte("# Use `it`, 1.0\n## Use it 10\n```\n# code\n```\n[up](../README.md#index) [here](#gone)")},
		"docs/a/C.md":    {},
		"main.go":        {Data: []byte(`"see docs/a/A.md#use-it-10." // docs/D.md`)},
	})
	want := []string{
		"docs/README.md: no heading docs/a/A.md#code", "docs/README.md: no file docs/B.md",
		"docs/a/A.md: no heading docs/a/A.md#gone", "docs/README.md: no link to docs/a/C.md", "main.go: no file docs/D.md",
	}
	if err != nil || !slices.Equal(broken, want) {
		t.Errorf("got %q, %v; want %q", broken, err, want)
	}
}

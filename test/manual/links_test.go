package manual

import (
	"fmt"
	"io/fs"
	"os"
	"path"
	"regexp"
	"strings"
	"testing"
	"testing/fstest"
)

var (
	codeBlock   = regexp.MustCompile("(?ms)^```.*?^```")
	link        = regexp.MustCompile(`\]\(([^)\s:]+)\)`)
	heading     = regexp.MustCompile(`(?m)^#+ (.+)$`)
	punctuation = regexp.MustCompile(`[^\w -]`)
)

// resolve checks that a relative link on a page leads to a file, and to a heading if it names one.
func resolve(tree fs.FS, page, target string) error {
	file, anchor, _ := strings.Cut(target, "#")
	if file != "" {
		page = path.Join(path.Dir(page), file)
	}
	if anchor == "" {
		_, err := fs.Stat(tree, page)
		return err
	}
	text, err := fs.ReadFile(tree, page)
	if err != nil {
		return err
	}
	for _, h := range heading.FindAllStringSubmatch(codeBlock.ReplaceAllString(string(text), ""), -1) {
		if strings.ReplaceAll(punctuation.ReplaceAllString(strings.ToLower(h[1]), ""), " ", "-") == anchor {
			return nil
		}
	}
	return fmt.Errorf("%s has no heading #%s", page, anchor)
}

func TestLinksResolve(t *testing.T) {
	for _, page := range pages(t) {
		for _, m := range link.FindAllStringSubmatch(codeBlock.ReplaceAllString(read(t, page), ""), -1) {
			if err := resolve(os.DirFS(root), page, m[1]); err != nil {
				t.Errorf("%s: %v", page, err)
			}
		}
	}
}

// TestCitedPagesExist covers the pages that messages, comments and shipped files name.
func TestCitedPagesExist(t *testing.T) {
	cited := productSource(t)
	for _, name := range files(t, "deploy", "") {
		cited += read(t, name)
	}
	for _, target := range captures(`\b(docs/[a-z0-9/-]+\.md(?:#[a-z0-9-]+)?)`, cited) {
		if err := resolve(os.DirFS(root), "README.md", target); err != nil {
			t.Error(err)
		}
	}
}

func TestEveryPageIsListed(t *testing.T) {
	indexes := map[string]string{"docs": "docs/README.md", "docs/internals": "docs/internals/README.md"}
	for _, page := range pages(t) {
		index := indexes[path.Dir(page)]
		if index == "" || index == page {
			continue
		}
		if !strings.Contains(read(t, index), "("+strings.TrimPrefix(page, path.Dir(index)+"/")+")") {
			t.Errorf("%s does not link to %s", index, page)
		}
	}
}

func TestResolve(t *testing.T) {
	tree := fstest.MapFS{"docs/a.md": {Data: []byte("# The `vault`, again\n```\n# comment\n```\n")}}
	for target, valid := range map[string]bool{
		"a.md": true, "../docs": true, "#the-vault-again": true,
		"b.md": false, "a.md#vault": false, "a.md#comment": false,
	} {
		if err := resolve(tree, "docs/a.md", target); (err == nil) != valid {
			t.Errorf("%s: error %v, want valid=%v", target, err, valid)
		}
	}
}

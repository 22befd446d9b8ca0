package main

import (
	"fmt"
	"maps"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"strings"
)

// manualDir has the pages of the manual. A package has all but the internals.
const manualDir = "docs"

// others maps the paths of the other shipped files to their paths in a package.
var others = map[string]string{
	"server/deploy/README-package.md":      "README.md",
	"CHANGELOG.md":                         "CHANGELOG.md",
	"protocol/SPEC.md":                     "SPEC.md",
	"server/deploy/grafana/stile.json":     "deploy/grafana/stile.json",
	"server/deploy/prometheus/alerts.yaml": "deploy/prometheus/alerts.yaml",
}

// shippedFiles maps the path of each document in the repository to its path in a
// package.
func shippedFiles(root string) (map[string]string, error) {
	pages, err := os.ReadDir(filepath.Join(root, manualDir))
	if err != nil {
		return nil, err
	}
	shipped := maps.Clone(others)
	for _, page := range pages {
		if path.Ext(page.Name()) == ".md" {
			shipped[path.Join(manualDir, page.Name())] = page.Name()
		}
	}
	return shipped, nil
}

// repository is the base URL for links to files that a package lacks.
const repository = "https://github.com/stile-lock/stile/blob/"

// documents are the texts of all that is shipped, by their names in a package.
func documents(root, version, ref string) (map[string]string, error) {
	shipped, err := shippedFiles(root)
	if err != nil {
		return nil, err
	}
	texts := map[string]string{}
	for from, to := range shipped {
		text, err := os.ReadFile(filepath.Join(root, filepath.FromSlash(from)))
		if err != nil {
			return nil, err
		}
		texts[to] = string(text)
		if path.Ext(from) != ".md" {
			continue
		}
		if texts[to], err = relink(shipped, root, from, string(text), ref); err != nil {
			return nil, err
		}
	}
	// In the manual, the README has the title of a guide. In a package, it names the release.
	_, body, _ := strings.Cut(texts["README.md"], "\n")
	texts["README.md"] = "# Stile " + strings.TrimPrefix(version, "v") + "\n" + body
	return texts, nil
}

// link matches a Markdown link, `](target)`. The documents use no other form.
var link = regexp.MustCompile(`\]\(([^()\s]+)\)`)

// relink points a document's links to files of the package, or else to the
// repository. A broken link is an error.
func relink(shipped map[string]string, root, from, text, ref string) (string, error) {
	var failed error
	text = link.ReplaceAllStringFunc(text, func(found string) string {
		target := link.FindStringSubmatch(found)[1]
		if strings.Contains(target, "://") || strings.HasPrefix(target, "#") {
			return found
		}
		name, fragment, ok := strings.Cut(target, "#")
		if ok {
			fragment = "#" + fragment
		}
		name = path.Join(path.Dir(from), name)
		if to, ok := shipped[name]; ok {
			rel, err := filepath.Rel(path.Dir(shipped[from]), to)
			if err != nil {
				failed = err
			}
			return "](" + filepath.ToSlash(rel) + fragment + ")"
		}
		if _, err := os.Stat(filepath.Join(root, filepath.FromSlash(name))); err != nil {
			failed = fmt.Errorf("%s links to %s: %w", from, target, err)
		}
		if path.Ext(name) == ".svg" || path.Ext(name) == ".png" { // blob is a page, and no image
			return "](" + strings.Replace(repository, "/blob/", "/raw/", 1) + ref + "/" + name + ")"
		}
		return "](" + repository + ref + "/" + name + fragment + ")"
	})
	return text, failed
}

// Command stile-extras writes the documents of a package into doc/, and the man
// page and completions of stiled into man/ and completions/.
//
//	stile-extras -out DIR -version V -ref REF [-root DIR]
//	stile-extras -notes TAG [-root DIR]
//
// Links to files outside the package point to GitHub at REF, a tag or a commit.
// With -notes, it only prints the changelog's section for a release.
package main

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"

	"github.com/alecthomas/kong"

	"github.com/stile-lock/stile/server/internal/settings/config"
	"github.com/stile-lock/stile/tools/cmd/stile/shelldoc"
)

func main() {
	if err := run(); err != nil {
		fmt.Fprintln(os.Stderr, "stile-extras:", err)
		os.Exit(1)
	}
}

func run() error {
	out := flag.String("out", "", "directory to write to")
	version := flag.String("version", "devel", "version that the documents name")
	ref := flag.String("ref", "", "tag or commit that documents link to")
	root := flag.String("root", "../..", "the repository")
	notes := flag.String("notes", "", "tag whose release notes to print")
	flag.Parse()
	if *notes != "" {
		text, err := releaseNotes(*root, *notes)
		if err == nil {
			_, err = fmt.Print(text)
		}
		return err
	}
	if *out == "" || *ref == "" {
		return errors.New("want -out DIR and -ref REF, or -notes TAG")
	}
	docs, err := documents(*root, *version, *ref)
	if err != nil {
		return err
	}
	files, err := pages()
	if err != nil {
		return err
	}
	for name, text := range docs {
		files["doc/"+name] = text
	}
	for name, text := range files {
		path := filepath.Join(*out, filepath.FromSlash(name))
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			return err
		}
		if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
			return err
		}
	}
	return nil
}

// pages are the man page and the completions of stiled, made of its settings.
func pages() (map[string]string, error) {
	parser, err := kong.New(&config.Config{},
		kong.Name("stiled"),
		kong.Description("The node of Stile, a lock server: fair (FIFO) locks with leases and fencing tokens."),
		kong.DefaultEnvars("STILE"),
		kong.NamedMapper("failback-delay", kong.MapperFunc(nil)), // nothing is parsed
	)
	if err != nil {
		return nil, err
	}
	return map[string]string{
		"man/stiled.1":                 shelldoc.Man(parser.Model, manual),
		"completions/bash/stiled":      shelldoc.Completion("bash", parser.Model),
		"completions/zsh/_stiled":      shelldoc.Completion("zsh", parser.Model),
		"completions/fish/stiled.fish": shelldoc.Completion("fish", parser.Model),
	}, nil
}

// manual is what the man page says beyond the settings.
var manual = shelldoc.Page{
	Section: 1,
	Summary: "the node of Stile, a lock server",
	More: []shelldoc.Part{
		{Title: "EXIT STATUS", Items: []shelldoc.Item{
			{Name: "0", Text: "It stopped on request, printed the help or the version, or --check succeeded."},
			{Name: "1", Text: "It could not start or continue, or was killed before its shutdown was complete. The log has the reason. It may be temporary (an address, a name, a file, the clock): start it again a moment later. Or --check failed."},
			{Name: "2", Text: "The settings are wrong; stderr says which, and what to do. Starting it again does not help."},
		}},
		{Title: "SIGNALS", Items: []shelldoc.Item{
			{Name: "SIGTERM, SIGINT", Text: "Hand the role off, answer all waiting clients, and exit. A second signal, more than 0.1 s later, ends it at once."},
			{Name: "SIGHUP", Text: "Reload secrets, certificates, authorities and accounts at once; without it, the node reloads changed files within 10 s. No client is disconnected. An invalid file is logged, and its previous content stays in force. Other settings are only read at the start. If the node was started in a terminal and that is closed, SIGHUP stops it like SIGTERM; nohup prevents that."},
		}},
		{Title: "FILES", Items: []shelldoc.Item{
			{Name: "/etc/stile/stiled.yaml", Text: "Settings of the packaged service, with comments on clusters, TLS and changing secrets."},
			{Name: "/etc/stile/secrets", Text: "Secrets and certificates of the service, for root and the group stile."},
			{Name: "/var/lib/stile", Text: "The state directory of the service. The file epoch in it keeps tokens rising over restarts."},
		}},
		{Title: "SEE ALSO", Text: "stile(1), https://github.com/stile-lock/stile"},
	},
}

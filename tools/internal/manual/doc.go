// Package manual tests the examples of the manual: it runs a page's commands as they stand, and
// compares what they print with what the page shows. To test a page, add it to the list in
// manual_linux_test.go. The shell recipes of the other blocks and of --help run in
// recipes_linux_test.go, with stand-ins for the reader's programs. A page can have a sequel in
// testdata, with further steps in the same format.
//
//	go test ./tools/internal/manual -v -run TestPages/tutorial    # -v prints the real output
//
// # What runs
//
// Each page has one bash, an empty directory and a network of its own, so the default ports are
// free. stile and stiled are in the PATH, and python3 finds the client. Output goes to a terminal,
// as it does for a reader. Local time is about noon, so a period of a day never ends during a test
// unless the page names a time zone. All processes of a page are killed at its end.
//
// Only fenced blocks that are not indented count, in the order of the page:
//
//   - A block whose first line is a comment with a file name, such as "# job.py" or
//     "# job.py: what it does", is saved as that file.
//   - In a console block, a line that begins with "$ " is a command, which continues after a
//     trailing backslash. The lines below a command are its standard output and standard error.
//   - Other blocks are ignored here. Use an sh block for a command that must not run, such as git clone.
//
// # What is compared
//
// A command without output must succeed. To show an exit status, append "; echo $?". A line "..."
// stands for any number of lines. The widths of columns don't count, and neither do times,
// durations, epochs, the release, client ports, or the host and pid in a client's name. Fencing
// tokens may differ too, but any two tokens of a page must compare as the real ones do.
//
// # Waiting
//
// A page needs no sleep. The commands that only look (cat, and stile status, keys, history and
// holder) are repeated until they print what the page shows, so use them to wait for a background
// job. The output of a command that ends with "&" is discarded unless the page redirects it to a
// file. After "stiled &" without --peers or --admin, the test waits until the node serves.
// A page that fails while the machine stalls gets up to two more attempts.
package manual

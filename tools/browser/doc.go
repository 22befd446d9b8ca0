// Package browser tests pages in Chromium: the admin page of a real cluster, a conformance
// report at the size of a phone, and the copy button of the manual's site.
package browser

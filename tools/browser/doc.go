// Package browser tests two pages in Chromium: the admin page of a real cluster,
// and a conformance report at the size of a phone.
package browser

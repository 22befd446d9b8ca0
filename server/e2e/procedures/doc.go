// Package procedures follows the manual's procedures that change a running cluster, word for word. It uses real
// nodes with the manual's settings, while clients hold locks and other clients wait for those locks.
//
// Each step quotes its words from the page, and the page decides the order of the steps. So if you change a
// procedure, change its steps here too, and the test shows whether the locks survive the new procedure.
package procedures

package listing

import "github.com/stile-lock/stile/server/internal/core/locktable"

// How many views are kept for the operators, and for each account.
const operatorViews, accountViews = 64, 8

// view is a selection of keys that somebody looks at.
type view struct {
	Selection
	found   *findings // nil: no scan has ended yet
	askedAt locktable.Time
	asked   bool // since its last scan
	urgent  bool // it has no recent findings, and gets a scan after the least pause
}

type viewName struct{ prefix, after string }

// allKeys is the view that the metrics need, so the limit on views never refuses it.
var allKeys = viewName{}

// views has the views of each account, so that no account can push out those of another.
type views struct{ byAccount map[string]map[viewName]*view }

// of returns the view of a selection. A new view replaces the account's least recently used one, if the
// account has too many. The result is nil if all of those wait for a scan.
func (vs *views) of(selection Selection, account string) *view {
	if vs.byAccount == nil {
		vs.byAccount = map[string]map[viewName]*view{}
	}
	if vs.byAccount[account] == nil {
		vs.byAccount[account] = map[viewName]*view{}
	}
	own := vs.byAccount[account]
	name := viewName{string(selection.Prefix), string(selection.After)}
	if own[name] != nil {
		return own[name]
	}
	most := accountViews
	if account == "" {
		most = operatorViews
	}
	fits := len(own) < most || name == allKeys
	if !fits && !dropIdleView(own) {
		return nil
	}
	own[name] = &view{Selection: Selection{Prefix: []byte(name.prefix), After: []byte(name.after), Only: selection.Only}}
	return own[name]
}

// dropIdleView reports false if there is none.
func dropIdleView(views map[viewName]*view) bool {
	var idle *view
	var idleName viewName
	for name, v := range views {
		droppable := !v.urgent && name != allKeys
		if droppable && (idle == nil || v.askedAt < idle.askedAt) {
			idle, idleName = v, name
		}
	}
	if idle != nil {
		delete(views, idleName)
	}
	return idle != nil
}

// all is an iter.Seq of the views of all accounts.
func (vs *views) all(yield func(*view) bool) {
	for _, own := range vs.byAccount {
		for _, v := range own {
			if !yield(v) {
				return
			}
		}
	}
}

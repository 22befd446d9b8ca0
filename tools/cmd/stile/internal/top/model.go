package top

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	tea "charm.land/bubbletea/v2"
	"charm.land/lipgloss/v2"
	"github.com/charmbracelet/x/ansi"

	"github.com/stile-lock/stile/tools/cmd/stile/internal/adminapi"
	"github.com/stile-lock/stile/tools/cmd/stile/internal/shown"
)

// snapshot is the result of one poll.
type snapshot struct {
	at    time.Time
	took  time.Duration
	nodes []adminapi.Answer[adminapi.Status]
	page  *adminapi.Page // nil: no node answered

	listing time.Duration // how long the page took, after the nodes had answered
}

// shortestPause is the least time between two polls.
const shortestPause = 50 * time.Millisecond

// minColumn is the minimum width of a column that is cut.
const minColumn = 10

// next triggers the next poll.
type next struct{}

type order uint8

const (
	byWaiting order = iota
	byAge
)

// model is the state of the view. Only messages change it.
type model struct {
	every time.Duration
	poll  func() tea.Msg

	width, height int
	now, before   *snapshot
	rates         map[string]rate // by admin address
	lastSeen      map[string]*adminapi.Status
	order         order
	paused        bool
	top           int // index of the first visible key
}

// rate has counters of one node per second.
type rate struct{ grants, expired float64 }

func newModel(every time.Duration, poll func() tea.Msg) *model {
	return &model{every: every, poll: poll, width: 80, height: 24, lastSeen: map[string]*adminapi.Status{}}
}

// Init starts the first poll.
func (m *model) Init() tea.Cmd { return m.poll }

// Update handles a message.
func (m *model) Update(msg tea.Msg) (tea.Model, tea.Cmd) {
	switch msg := msg.(type) {
	case tea.WindowSizeMsg:
		m.width, m.height = msg.Width, msg.Height
	case tea.KeyPressMsg:
		switch msg.String() {
		case "q", "esc", "ctrl+c":
			return m, tea.Quit
		case "w":
			m.order, m.top = byWaiting, 0
		case "h":
			m.order, m.top = byAge, 0
		case "space", "p":
			m.paused = !m.paused
		case "down", "j":
			m.top++
		case "up", "k":
			m.top--
		case "pgdown":
			m.top += m.height / 2
		case "pgup":
			m.top -= m.height / 2
		case "home", "g":
			m.top = 0
		}
		m.clampTop()
	case snapshot:
		if !m.paused {
			m.take(&msg)
		}
		// A node that does not answer makes the poll longer, not the pause.
		return m, tea.Tick(max(m.every-msg.took, shortestPause), func(time.Time) tea.Msg { return next{} })
	case next:
		return m, m.poll
	}
	return m, nil
}

func (m *model) keys() int {
	if m.now == nil || m.now.page == nil {
		return 0
	}
	return len(m.now.page.Keys)
}

func (m *model) clampTop() { m.top = max(0, min(m.top, m.keys()-1)) }

// take replaces the current snapshot.
func (m *model) take(s *snapshot) {
	m.before, m.now = m.now, s
	m.rates = map[string]rate{}
	for _, n := range s.nodes {
		if n.Got == nil {
			continue
		}
		m.lastSeen[n.Addr] = n.Got
		if m.before == nil {
			continue
		}
		for _, b := range m.before.nodes {
			// Counters start at 0 with the process.
			if b.Addr != n.Addr || b.Got == nil || !b.Got.Started.Equal(n.Got.Started) {
				continue
			}
			took := (s.at.Sub(m.before.at) - s.listing + m.before.listing).Seconds()
			if took <= 0 {
				continue
			}
			per := func(now, before uint64) float64 { return float64(now-min(now, before)) / took }
			nc, bc := &n.Got.Counts, &b.Got.Counts
			m.rates[n.Addr] = rate{
				grants:  per(sum(nc.Grants), sum(bc.Grants)),
				expired: per(nc.GrantsEnded["expired"], bc.GrantsEnded["expired"]),
			}
		}
	}
	if p := s.page; p != nil {
		slices.SortStableFunc(p.Keys, func(a, b adminapi.Holding) int {
			return cmp.Or(cmp.Compare(b.Waiting, a.Waiting), a.Since.Compare(b.Since))
		})
	}
	m.clampTop()
}

func sum(counts map[string]uint64) (n uint64) {
	for _, c := range counts {
		n += c
	}
	return n
}

var (
	bold  = lipgloss.NewStyle().Bold(true)
	faint = lipgloss.NewStyle().Faint(true)
	green = lipgloss.NewStyle().Foreground(lipgloss.Color("2"))
	red   = lipgloss.NewStyle().Foreground(lipgloss.Color("1"))
)

// View draws the state.
func (m *model) View() tea.View {
	v := tea.NewView(m.draw())
	v.AltScreen = true
	v.WindowTitle = "stile top"
	return v
}

func (m *model) draw() string {
	var lines []string
	add := func(style lipgloss.Style, format string, args ...any) {
		lines = append(lines, style.Render(shown.CutEnd(fmt.Sprintf(format, args...), m.width)))
	}
	plain := lipgloss.NewStyle()
	if m.now == nil {
		add(plain, "stile top: asking the nodes…")
		return strings.Join(lines, "\n")
	}
	state := "every " + m.every.String()
	if m.paused {
		state = "PAUSED, space resumes"
	}
	add(bold, "stile top  %s  (%s)", m.now.at.Format("15:04:05"), state)
	add(plain, "")
	m.drawNodes(add)
	m.drawProblems(add)
	if note := adminapi.AccountNote(m.now.nodes); note != "" {
		add(faint, "%s", note)
	}
	add(plain, "")
	if m.now.page == nil {
		add(red, "No node returned its keys.")
	} else {
		m.drawKeys(add)
	}
	// The last line is for help, whatever the height.
	const help = "q quit  w busiest  h held longest  space pause  ↑↓ move"
	body := lines
	if m.height < 2 {
		return body[0]
	}
	if room := m.height - 1; len(body) > room {
		body = body[:room]
	}
	for len(body) < m.height-1 {
		body = append(body, "")
	}
	return strings.Join(append(body, faint.Render(shown.CutEnd(help, m.width))), "\n")
}

// drawNodes draws a line for each node. Address and role are the last columns to go.
func (m *model) drawNodes(add func(style lipgloss.Style, format string, args ...any)) {
	g := &shown.Table{MinWidth: minColumn, Columns: []shown.Column{
		{Name: "ADMIN", Flexible: true},
		{Name: "NODE", Flexible: true, Spare: true, Rank: 5},
		{Name: "ROLE"},
		{Name: "EPOCH", Spare: true, Rank: 7},
		{Name: "LAG", Right: true, Rank: 3},
		{Name: "HELD", Right: true, Rank: 1},
		{Name: "WAITING", Right: true, Rank: 2},
		{Name: "GRANTS/s", Right: true, Rank: 4},
		{Name: "EXPIRED/s", Right: true, Spare: true, Rank: 6},
	}}
	for _, n := range m.now.nodes {
		if n.Got == nil {
			addr := "-"
			if last := m.lastSeen[n.Addr]; last != nil {
				addr = shown.Text(last.Addr)
			}
			tail := strings.TrimPrefix(n.Err.Error(), n.Addr+": ") + m.lastRole(n.Addr)
			g.Rows = append(g.Rows, shown.Row{Style: red, Cells: shown.Cells(n.Addr, addr, adminapi.Failure(n.Err)), Tail: shown.Text(tail)})
			continue
		}
		s := n.Got
		grants, expired := "-", "-"
		if r, ok := m.rates[n.Addr]; ok && s.Account == "" {
			grants, expired = fmt.Sprintf("%.0f", r.grants), fmt.Sprintf("%.1f", r.expired)
		}
		style := lipgloss.NewStyle()
		if s.Serves() {
			style = green
		}
		g.Rows = append(g.Rows, shown.Row{
			Style: style,
			Cells: shown.Cells(n.Addr, shown.Text(s.Addr), shown.Text(s.RoleName()), shown.Text(s.Cluster.Epoch), m.lag(s), strconv.Itoa(s.Held), strconv.Itoa(s.Waiting), grants, expired),
		})
	}
	g.Draw(m.width, 0, func(style lipgloss.Style, text string) { add(style, "%s", text) })
}

// lastRole returns the role from the last status of a node, as the end of a sentence.
func (m *model) lastRole(admin string) string {
	last := m.lastSeen[admin]
	if last == nil {
		return ""
	}
	return ", was " + last.RoleName()
}

// drawProblems draws the problems, except for errors that drawNodes shows. To leave
// room for keys, each problem gets one line, and the spare ones go to long texts.
func (m *model) drawProblems(add func(style lipgloss.Style, format string, args ...any)) {
	p := adminapi.ProblemsOf(m.now.nodes)
	all := slices.Concat(p.Cluster, p.Nodes, p.Links)
	most := max(1, m.height/12)
	spare := max(0, most-len(all))
	for i, text := range all[:min(most, len(all))] {
		text, more := "! "+text, ""
		if left := len(all) - most; i == most-1 && left > 0 {
			more = fmt.Sprintf("  (and %d more: stile status)", left)
		}
		for ; spare > 0 && shown.Width(text) > m.width; spare-- {
			first, _, _ := strings.Cut(ansi.Wrap(text, m.width, ""), "\n")
			add(red, "%s", first)
			text = "  " + strings.TrimSpace(text[len(first):])
		}
		add(red, "%s", shown.CutEnd(text, m.width-shown.Width(more))+more)
	}
}

// lag returns how many records a standby is behind, as reported by the active node.
func (m *model) lag(of *adminapi.Status) string {
	if of.Cluster.Role == "active" {
		return "-"
	}
	for _, n := range m.now.nodes {
		if n.Got == nil || n.Got.Cluster.Role != "active" { // it need not serve
			continue
		}
		for _, p := range n.Got.Cluster.Peers {
			if p.ID == of.Cluster.ID && p.Lag != nil {
				return strconv.FormatUint(*p.Lag, 10)
			}
		}
	}
	return "?"
}

func (m *model) drawKeys(add func(style lipgloss.Style, format string, args ...any)) {
	p := m.now.page
	keys := p.Keys
	if m.order == byAge {
		keys = slices.Clone(keys)
		slices.SortStableFunc(keys, func(a, b adminapi.Holding) int { return a.Since.Compare(b.Since) })
	}
	title, style := "Keys, longest queue first", bold
	if m.order == byAge {
		title = "Keys, held longest first"
	}
	if p.Held > len(keys) {
		title += fmt.Sprintf(" (%d of %d)", len(keys), p.Held)
	}
	if p.ScanPending {
		title += ", searching…"
	} else if !p.ScanTime.IsZero() {
		title += ", chosen at " + p.ScanTime.Local().Format(time.TimeOnly)
	}
	if !p.Active {
		of := ", from the copy of "
		if m.isActive(p.Node) { // but does not serve, see the problems
			of = ", from the table of "
		}
		title, style = title+of+shown.Text(p.Node), bold.Inherit(red)
	}
	add(style, "%s", title)
	g := &shown.Table{MinWidth: minColumn, Columns: []shown.Column{
		{Name: "KEY", Flexible: true},
		{Name: "HOLDER", Flexible: true},
		{Name: "HELD FOR", Right: true, Rank: 3},
		{Name: "ENDS IN", Right: true, Rank: 1},
		{Name: "WAITING", Right: true, Rank: 2},
		{Name: "TOKEN", Spare: true, Rank: 4},
	}}
	for _, h := range keys {
		holder := holder(h.Holder)
		if h.Record {
			holder.End = ", done" // of a finished once, whether its client is gone or not
		}
		if h.Breaking {
			holder.End = ", breaking"
		}
		if h.Holders > 1 {
			holder.End += fmt.Sprintf(" +%d", h.Holders-1)
		}
		g.Rows = append(g.Rows, shown.Row{Cells: append([]shown.Cell{{Text: shown.Text(string(h.Key))}, holder}, shown.Cells(
			age(m.now.at.Sub(h.Since)), age(h.Until.Sub(m.now.at)), strconv.Itoa(h.Waiting), strconv.FormatUint(h.Token, 10))...)})
	}
	g.Draw(m.width, m.top, func(style lipgloss.Style, text string) { add(style, "%s", text) })
	switch {
	case len(keys) > 0 || p.ScanPending:
	case !p.ScanTime.IsZero():
		add(lipgloss.NewStyle(), "The last scan found no key that is still held.")
	default:
		add(lipgloss.NewStyle(), "No key is held.")
	}
}

// isActive reports whether the node with this address is active. It need not serve.
func (m *model) isActive(addr string) bool {
	return slices.ContainsFunc(m.now.nodes, func(n adminapi.Answer[adminapi.Status]) bool {
		return n.Got != nil && n.Got.Addr == addr && n.Got.Cluster.Role == "active"
	})
}

func holder(w adminapi.ClientInfo) shown.Cell {
	c := shown.Cell{Text: shown.Text(cmp.Or(w.Client, w.Addr, "-"))}
	if w.Gone {
		c.End = ", gone"
	}
	return c
}

func age(d time.Duration) string {
	d = max(d, 0)
	if d < time.Minute {
		return fmt.Sprintf("%.1fs", d.Seconds())
	}
	return d.Round(time.Second).String()
}

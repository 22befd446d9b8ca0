package machine

import (
	"log/slog"
	"slices"
	"time"
)

// One cause can concern thousands of locks, and gets ten warnings and one count (SPEC.md 13.34).
const (
	maxSimilar = 10
	similarFor = 10 * time.Second
)

// similar counts the warnings with one text, for similarFor.
type similar struct {
	m     *Machine
	level slog.Level
	text  string
	count int
	endAt Time
	timer timer // is set only while a count is owed
}

// Warn logs a warning about one lock or call. Its text must be a constant, which names the cause.
func (m *Machine) Warn(warning Log) {
	i := slices.IndexFunc(m.warnings, func(s *similar) bool { return s.text == warning.Text })
	if i < 0 {
		i = len(m.warnings)
		m.warnings = append(m.warnings, &similar{m: m, level: warning.Level, text: warning.Text})
	}
	s := m.warnings[i]
	if m.now >= s.endAt {
		s.onTimer()
		s.count = 0
		s.endAt = m.now + similarFor
	}
	s.count++
	if s.count <= maxSimilar {
		m.emit(warning)
		return
	}
	m.timers.set(&s.timer, s, s.endAt)
}

func (m *Machine) warn(key, text string, attrs ...any) {
	m.Warn(Log{Level: slog.LevelWarn, Key: key, Text: text, Attrs: attrs})
}

// LogCounts logs at once how many warnings were left out, because the program may exit next.
func (m *Machine) LogCounts() {
	for _, s := range m.warnings {
		s.onTimer()
	}
}

func (s *similar) onTimer() {
	s.m.timers.stop(&s.timer)
	if s.count > maxSimilar {
		s.m.log(s.level, "stile: similar warnings were left out", "warning", s.text, "count", s.count-maxSimilar)
		s.count = maxSimilar
	}
}

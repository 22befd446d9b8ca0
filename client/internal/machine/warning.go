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

// CountWarning reports whether to log a warning about one lock or call. Its text must be a constant, which names the cause.
func (m *Machine) CountWarning(level slog.Level, text string) bool {
	i := slices.IndexFunc(m.warnings, func(s *similar) bool { return s.text == text })
	if i < 0 {
		i = len(m.warnings)
		m.warnings = append(m.warnings, &similar{m: m, level: level, text: text})
	}
	s := m.warnings[i]
	if m.now >= s.endAt {
		s.onTimer()
		s.count = 0
		s.endAt = m.now + similarFor
	}
	s.count++
	if s.count > maxSimilar {
		m.timers.set(&s.timer, s, s.endAt)
	}
	return s.count <= maxSimilar
}

func (m *Machine) warn(text string, attrs ...any) {
	if m.CountWarning(slog.LevelWarn, text) {
		m.log(slog.LevelWarn, text, attrs...)
	}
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

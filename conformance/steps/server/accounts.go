package server

import (
	"errors"
	"strings"

	"github.com/stile-lock/stile/conformance/internal/lines"
	"github.com/stile-lock/stile/conformance/suite"
)

// AccountSettings are what features/server/accounts.feature expects of its account.
const AccountSettings = "keys: [conformance/account/], watch: [conformance/watched/], max-held: 3"

func (s *scenario) accountSteps(step func(string, any)) {
	step(`^the keys begin with (conformance/\S+)$`, s.moveKeys)
	step(`^WHO is a connection of the account$`, s.openAsAccount)
	step(`^WHO is refused in the same words for "(.*)" and "(.*)"$`, s.sameRefusal)
}

// moveKeys keeps the part of the prefix that separates the scenario from others.
func (s *scenario) moveKeys(prefix string) error {
	if len(s.conns) > 0 {
		return errors.New("the prefix of the keys must be chosen in the first step")
	}
	s.w.Prefix = prefix + strings.TrimPrefix(s.w.Prefix, "conformance/")
	return nil
}

func (s *scenario) openAsAccount(conn string) error {
	if s.t.AccountSecret == "" {
		return s.w.NotJudged("no --account-secret-file was given")
	}
	c, err := s.open(conn, false)
	if err != nil {
		return err
	}
	hello := "H 1 " + clientName
	if _, err := c.SendAs(hello+" "+s.t.AccountSecret, hello+" (the account's secret)"); err != nil {
		return err
	}
	a, err := c.Answer('H', "1", suite.ServerAnswer)
	if err != nil {
		return c.wrong("an answer to the hello", err)
	}
	return s.w.Expect(a.Op == 'H', "the account's secret to be accepted on connection "+conn, a.Text)
}

// sameRefusal compares the answers with their texts, which may name the key.
func (s *scenario) sameRefusal(conn, first, second string) error {
	var answers [2]lines.Answer
	for i, line := range []string{first, second} {
		err := s.send(conn, line)
		if err != nil {
			return err
		}
		f := strings.Split(line, " ")
		if answers[i], err = s.conns[conn].expect("E "+f[0]+" "+f[1]+" forbidden", suite.ServerAnswer); err != nil {
			return err
		}
	}
	want := strings.ReplaceAll(answers[0].Text, answers[0].Key, answers[1].Key)
	return s.w.Expect(answers[1].Text == want, want, answers[1].Text)
}

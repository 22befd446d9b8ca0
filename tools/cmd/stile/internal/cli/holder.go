package cli

import (
	"encoding/hex"
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/stile-lock/stile/client"
	"github.com/stile-lock/stile/protocol"
	"github.com/stile-lock/stile/tools/cmd/stile/internal/shown"
)

type holderCommand struct {
	Key   string `arg:"" help:"The key."`
	Watch bool   `help:"Keep running, and print a line whenever the holder changes."`
	JSON  bool   `help:"Print JSON with the key, the token, the value, the remaining lease, the holder's name, the time held, and the numbers of holders and waiters."`
}

// Help is shown by --help, and in the man page.
func (*holderCommand) Help() string {
	return `The output is the holder's token, followed by its --value, if any. If KEY has several holders, the oldest holder is shown. The token 0 means that KEY is free. A value with control characters is quoted; --json gives the exact value. On a terminal or with -v, a line on standard error says who the holder is, how long it has held KEY, and how many wait.

    stile lead scheduler --value 10.0.0.7:8080 -- ./scheduler
    stile holder scheduler --watch | while read -r token address; do …; done

The answer was true a moment ago, and is no substitute for holding the lock. With --watch, stile keeps trying while the servers are unreachable. It may miss a holder that held KEY only briefly.

Exit status: 0 if KEY is held, 123 if it is free, 122 no server.`
}

// holding is the JSON output of holder.
type holding struct {
	jsonKey
	Held      bool    `json:"held"`
	Token     uint64  `json:"token,omitempty"`
	TokenText string  `json:"token_text,omitempty"`
	Lease     float64 `json:"lease_s,omitempty"` // the remaining lease
	Holders   int     `json:"holders,omitempty"`
	Value     string  `json:"value,omitempty"`
	ValueHex  string  `json:"value_hex,omitempty"` // instead, if it is not valid UTF-8
	By        string  `json:"by,omitempty"`
	HeldFor   float64 `json:"held_for_s,omitempty"`
	Waiting   int     `json:"waiting,omitempty"`
}

func (k *holderCommand) Run(a *app) error {
	var opts []client.Option
	if k.Watch {
		opts = append(opts, a.warnings())
	}
	c, err := a.connect(a.ctx, opts...)
	if err != nil {
		return err
	}
	defer func() { _ = c.Close() }()
	if k.Watch {
		for h, err := range c.Watch(a.ctx, k.Key) {
			if err == nil {
				err = k.print(a, h)
			}
			if err != nil {
				return err
			}
		}
	}
	h, err := c.Holder(a.ctx, k.Key)
	if err == nil {
		err = k.print(a, h)
	}
	if err == nil && h == nil {
		return withStatus(ExitLost)
	}
	return err
}

func (k *holderCommand) print(a *app, h *client.Holder) error {
	out, line := holding{jsonKey: jsonKeyOf(k.Key)}, "0"
	var who protocol.Holding
	if h != nil {
		who = protocol.Holding{By: h.By, HeldFor: h.HeldFor, Waiting: h.Waiting}
		token := strconv.FormatUint(h.Token, 10)
		out = holding{jsonKey: jsonKeyOf(k.Key), Held: true, Token: h.Token, TokenText: token, Lease: h.Left.Seconds(), Holders: h.Holders, Value: h.Value}
		out.By = h.By
		out.HeldFor = h.HeldFor.Seconds()
		out.Waiting = h.Waiting
		if !utf8.ValidString(h.Value) {
			out.Value, out.ValueHex = "", hex.EncodeToString([]byte(h.Value))
		}
		line = strings.TrimSuffix(token+" "+shown.Text(h.Value), " ")
	}
	if k.JSON && !k.Watch {
		return a.json(out)
	}
	if k.JSON {
		text, err := json.Marshal(out)
		if err != nil {
			return err
		}
		line = string(shown.JSON(text))
	}
	_, err := fmt.Fprintln(a.Out, line)
	// Scripts take the rest of the line for the value, and each line for a holder.
	forPeople := !k.JSON && (a.Verbose || (onTerminal(a.Out) && onTerminal(a.Err)))
	if forPeople && who != (protocol.Holding{}) {
		a.warn("%q is %v", k.Key, who)
	}
	return err
}

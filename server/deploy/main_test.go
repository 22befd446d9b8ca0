package deploy

import (
	"context"
	"errors"
	"net"
	"testing"
)

// The settings under test name pods and containers. No name server knows them, and each lost query would cost two seconds.
func TestMain(m *testing.M) {
	net.DefaultResolver.PreferGo = true
	net.DefaultResolver.Dial = func(context.Context, string, string) (net.Conn, error) {
		return nil, errors.New("these tests ask no name server")
	}
	m.Run()
}

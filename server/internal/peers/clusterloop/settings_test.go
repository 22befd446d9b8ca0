package clusterloop

import (
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/stile-lock/stile/server/internal/settings/config"
)

// A new setting must be compared, or be listed here.
func TestEachSettingIsComparedOrMayDiffer(t *testing.T) {
	notInHandshake := slices.Concat(
		// These belong to one node.
		[]string{"File", "Listen", "Advertise", "Admin", "StateDir", "TLSKey", "Plaintext", "Insecure", "LogLevel", "LogFormat"},
		[]string{"StartupTimeout", "StopTimeout", "HelloTimeout", "HandshakeTimeout", "MaxClusterVersion"},
		// These are commands.
		[]string{"DiscardLog", "ForceNewCluster", "Check", "Version"},
		// The members compare these, or no link comes up.
		[]string{"Peers", "Replication", "FailureTimeout", "AccountsFile", "ClusterSecretFile", "TLSCert"},
		// Only the content of these files counts. TestForgottenNode in package e2e changes that.
		[]string{"SecretFile", "AdminSecretFile", "ReadSecretFile", "TLSClientCA", "TLSCA"},
	)
	for field := range reflect.TypeFor[config.Config]().Fields() {
		isSetting := field.Tag.Get("help") != ""
		if !isSetting || slices.Contains(notInHandshake, field.Name) {
			continue
		}
		var ours, theirs config.Config
		switch value := reflect.ValueOf(&theirs).Elem().FieldByIndex(field.Index); value.Kind() {
		case reflect.String:
			value.SetString("off")
		case reflect.Bool:
			value.SetBool(true)
		case reflect.Slice:
			value.Set(reflect.ValueOf([]string{"with a space, and a comma"}))
		default:
			value.SetInt(7)
		}
		got := differences(sharedSettings(&ours), encodeSettings(sharedSettings(&theirs)))
		namesIt := len(got) == 1 && strings.Contains(strings.ReplaceAll(got[0], "-", ""), strings.ToLower(field.Name)+" is ")
		if !namesIt {
			t.Errorf("%s differs, and the differences are %q", field.Name, got)
		}
	}
}

func TestSettingsOfOtherReleases(t *testing.T) {
	ours := []setting{{"--first", 1}, {"--second", "on"}}
	for encoded, want := range map[string][]string{
		"1":        nil,
		"1,on":     nil,
		"1,on,new": nil,
		"2":        {"--first is 2 there and 1 here"},
		"1,off,3":  {"--second is off there and on here"},
	} {
		if got := differences(ours, encoded); !slices.Equal(got, want) {
			t.Errorf("%q: got %q, want %q", encoded, got, want)
		}
	}
}

// Nodes of different releases compare the values by their places.
func TestSettingsKeepTheirPlaces(t *testing.T) {
	const released = "--heartbeat --failback-delay --default-lease --max-lease --reattach-grace --idle-timeout " +
		"--max-connections --max-connections-per-address --max-held --max-waiters --max-waiters-per-key --max-watchers " +
		"--max-unanswered --max-wrong-secrets --http --listen-forward --proxy-protocol --http-trusted-proxies --history " +
		"--audit-log --audit-prefixes --admin-require-secret --secret-file --admin-secret-file --read-secret-file --tls-client-ca --tls-ca "
	var got string
	for _, s := range sharedSettings(new(config.Config)) {
		got += s.name[strings.Index(s.name, "--"):] + " "
	}
	if !strings.HasPrefix(got, released) {
		t.Errorf("the settings are %q, and must begin with %q", got, released)
	}
}

func FuzzDifferences(f *testing.F) {
	ours := sharedSettings(new(config.Config))
	f.Add(encodeSettings(ours))
	f.Add(",,")
	f.Fuzz(func(t *testing.T, encoded string) {
		all := differences(ours, encoded)
		if len(all) > len(ours) || encoded == encodeSettings(ours) && len(all) > 0 {
			t.Errorf("%q: %q", encoded, all)
		}
	})
}

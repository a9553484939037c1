package forward

import (
	"fmt"
	"testing"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
)

func TestLoginsKeepUsersApart(t *testing.T) {
	var seen logins
	for _, l := range []login{{"ann", "a1"}, {"ann", "a2"}, {"bob", "b1"}} {
		seen.noteSuccess(l)
	}
	for token, want := range map[string]string{"a1": "ann", "a2": "ann", "b1": "bob", "other": "", "": ""} {
		if got := seen.UserOf(token); got != want {
			t.Errorf("the token %q is of %q, want %q", token, got, want)
		}
	}
	for user, want := range map[string]string{"ann": "a2", "bob": "b1", "other": "", "": ""} {
		if got := seen.NewestToken(user); got != want {
			t.Errorf("the newest token of %q is %q, want %q", user, got, want)
		}
	}
}

func TestOnlyTheLatestLoginsAreRemembered(t *testing.T) {
	var seen logins
	for i := range maxLogins + 1 {
		seen.noteSuccess(login{"ann", fmt.Sprint(i)})
	}
	if first, second := seen.UserOf("0"), seen.UserOf("1"); first != "" || second != "ann" {
		t.Errorf("the oldest tokens are of %q and %q, want only the first forgotten", first, second)
	}
}

func TestClientCanLogInUntilItsPasswordIsRefused(t *testing.T) {
	var seen logins
	expect := func(when string, want bool) {
		t.Helper()
		if got := seen.CanLogIn(); got != want {
			t.Errorf("%s: CanLogIn is %t, want %t", when, got, want)
		}
	}
	expect("before the first login", false)
	seen.noteSuccess(login{"ann", "a1"})
	expect("after a login", true)
	seen.noteFailure(rpctypes.ErrGRPCTimeout)
	expect("after a timeout", true)
	seen.noteFailure(rpctypes.ErrGRPCAuthFailed)
	expect("after a wrong password", false)
	seen.noteFailure(rpctypes.ErrGRPCTimeout)
	expect("after a wrong password and a timeout", false)
	seen.noteSuccess(login{"ann", "a2"})
	expect("after another login", true)
}

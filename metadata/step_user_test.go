package metadata

import (
	"bytes"
	"fmt"
	"testing"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/auth"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
)

func TestUsers(t *testing.T) {
	testenv.Long(t)
	now, reader := time.UnixMilli(5000), auth.Grant{Role: auth.Read}
	_, first := auth.NewToken("app")
	_, second := auth.NewToken("app")
	y := born1(t, able("a", "metadata=1-3"))
	y.must(Join(able("b", "metadata=1-2")))
	y.refused(AddUser("app", reader, first, now), wire.NotSupported, "upgrade")
	y.must(Address(able("b", "metadata=1-3")))

	y.refused(AddUser("a b", reader, first, now), wire.BadRequest, "invalid user name")
	y.refused(AddUser("app", auth.Grant{Role: "root"}, first, now), wire.BadRequest, "unknown role")
	y.refused(AddUser("app", reader, nil, now), wire.BadRequest, "hash")
	y.refused(RotateUser("app", first, now), wire.Conflict, "no user")
	y.must(AddUser("app", reader, first, now))
	y.refused(AddUser("app", reader, second, now), wire.Conflict, "exists")
	y.refused(Join(able("c", "metadata=1-2")), wire.Refused, "uses 3")

	before := y.s
	y.must(RotateUser("app", second, now))
	if !bytes.Equal(before.Users["app"].TokenHash, first) || !bytes.Equal(y.s.Users["app"].TokenHash, second) {
		t.Errorf("a rotation made %v of %v", y.s.Users, before.Users)
	}
	if public, err := y.s.encodePublic(); err != nil || bytes.Contains(public, []byte("users")) {
		t.Errorf("clients get %s, %v", public, err)
	}

	y.must(RemoveUser("app", now))
	y.must(RemoveUser("app", now.Add(-time.Second))) // by a node whose clock is behind
	if u := y.s.Users["app"]; u.Exists() || u.TokenHash != nil {
		t.Errorf("removed: %+v", u)
	}
	y.must(AddUser("app", reader, first, now))
	if u := y.s.Users["app"]; u.Removed != 5000 {
		t.Errorf("added again, its old certificates are not revoked: %+v", u)
	}

	for i := 1; i < maxUsers; i++ {
		y.must(AddUser(fmt.Sprint("u", i), reader, first, now))
	}
	y.refused(AddUser("more", reader, first, now), wire.Refused, "limit")
	y.must(RemoveUser("certificate-only", now))
}

package console_test

import (
	"errors"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/vnodes/kv"
)

// edit replaces the value that the data browser shows.
func edit(p *page, text string) {
	p.t.Helper()
	p.click(find("button", "Edit"))
	p.fill("dialog textarea", text)
	p.confirm("Save")
}

// browseKeys pages through a prefix, and creates and deletes a key.
func browseKeys(t *testing.T, p *page, n *ringcore.Node) {
	const keys = `[aria-label="Keys of default"] li`
	p.visit("data")
	p.has(".pick-list", "2,000 keys")
	p.click(one(`a[href="#/data?bucket=default"]`))
	p.fill("input[name=prefix]", "user:19") // 111 keys
	p.click(find("button", "Find"))
	for _, first := range []string{"user:19", "user:1944"} {
		p.has(keys+":first-child", first)
		p.click(find("a", "Next page"))
	}
	p.count(keys, 11)

	const name = "a/b?c#d é%"
	p.click(find("button", "New key"))
	p.fill("dialog textarea", "new")
	for key, refusal := range map[string]string{"user:19": "exists already", "..": "cannot address"} {
		p.fill("dialog input[name=key]", key)
		p.click(find("dialog button", "Create"))
		p.has("dialog .notice-bad", refusal)
	}
	p.accessible("a dialog")
	p.fill("dialog input[name=key]", name)
	p.confirm("Create")
	p.has(".value pre", "new")
	stored(t, n, "default", name, "new")
	p.click(find("button", "Delete"))
	p.confirm("Delete")
	p.shows("This key does not exist")
	if _, err := n.KV().Get(t.Context(), "default", []byte(name), patient); !errors.Is(err, kv.ErrNotFound) {
		t.Errorf("after the delete: %v", err)
	}
	p.forget() // the browser logs the answers 412 and 404
}

// editValues changes values of each format, and nothing but what was typed.
func editValues(t *testing.T, p *page, n *ringcore.Node) {
	expiring := patient
	expiring.Expires = time.Now().Add(time.Hour).Truncate(time.Second)
	must(t, n.KV().Put(t.Context(), "files", []byte("text"), []byte("one\r\n"), expiring))
	put(t, n, "files", "json", `{"id":12345678901234567890,"s":"a, {b}"}`)
	put(t, n, "files", "\xff\x00", "\x00\xfeA")

	p.visit("data?bucket=files&key=text")
	edit(p, "one\ntwo\n")
	if obj := stored(t, n, "files", "text", "one\r\ntwo\r\n"); !obj.Expires.Equal(expiring.Expires) {
		t.Errorf("it expires at %v, want %v", obj.Expires, expiring.Expires)
	}
	p.click(find("button", "Hex"))
	p.has(".value pre", "0d 0a 74 77 6f")

	p.click(find("a", `\xff\x00`))
	p.has(".value pre", "00 fe 41")
	edit(p, "ff00 80")
	stored(t, n, "files", "\xff\x00", "\xff\x00\x80")
	p.quiet("values")

	p.click(find("a", "json"))
	p.has(".value pre", "{\n  \"id\": 12345678901234567890,\n  \"s\": \"a, {b}\"\n}")
	p.click(find("button", "Edit"))
	put(t, n, "files", "json", "theirs")
	for _, try := range [][2]string{{"{", "not valid JSON"}, {"{}", "has changed this key"}} {
		p.fill("dialog textarea", try[0])
		p.click(find("dialog button", "Save"))
		p.has("dialog .notice-bad", try[1])
	}
	p.confirm("Cancel")
	p.has(".value pre", "theirs")
	stored(t, n, "files", "json", "theirs")
	p.forget() // the answer 412
}

// resolveSiblings keeps one sibling, then merges two.
func resolveSiblings(t *testing.T, p *page, n *ringcore.Node) {
	putSiblings(t, n, "c1", "milk", "eggs")
	p.visit("data?bucket=carts&key=c1")
	p.shows("2 siblings")
	p.accessible("siblings")
	p.click(find("pre", "eggs") + `.parentNode.querySelector(".button")`)
	p.confirm("Keep it")
	stored(t, n, "carts", "c1", "eggs")

	putSiblings(t, n, "c2", "tea", "jam")
	p.visit("data?bucket=carts&key=c2")
	edit(p, "tea, jam")
	stored(t, n, "carts", "c2", "tea, jam")
	p.quiet("siblings")
}

// editHash shows and changes a hash that a Redis client has written.
func editHash(t *testing.T, p *page, n *ringcore.Node) {
	c := redis.NewClient(&redis.Options{Addr: n.Info().RESPAddr, ReadTimeout: time.Minute})
	defer c.Close()
	must(t, c.HSet(t.Context(), "profile", "city", "Oslo", "raw", "\xff").Err())
	p.visit("data?bucket=default&key=profile")
	p.has(".value tr", "cityOslo")
	p.has(".value tr", `raw\xff`)
	edit(p, `{"city": "Rome"}`)
	if got, err := c.HGetAll(t.Context(), "profile").Result(); err != nil || len(got) != 1 || got["city"] != "Rome" {
		t.Errorf("the hash is %q, %v", got, err)
	}
	p.quiet("hash")
}

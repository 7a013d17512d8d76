package wire

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"regexp"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"
)

// ErrForeign reports that what listens at an address is no node's --addr.
var ErrForeign = errors.New("that is not the --addr of a node, which is addr= in its ready line")

// EncodeHello encodes h as the body of the first frame. It ends in CRLF, so that an HTTP or
// Redis server dialled by mistake answers at once instead of waiting for more.
func EncodeHello(h *Hello) ([]byte, error) {
	body, err := json.Marshal(h)
	if err != nil {
		return nil, fmt.Errorf("encode hello: %w", err)
	}
	return append(body, "\r\n"...), nil
}

// ReadHello reads the other side's first frame from an unbuffered r, without reading past it. A
// refusal comes back as *Error.
func ReadHello(r io.Reader, maxBody int) (Hello, error) {
	var h Hello
	first := make([]byte, 1, HeaderSize)
	if _, err := io.ReadFull(r, first); err != nil {
		return h, fmt.Errorf("read hello: %w", err)
	}
	if first[0] >= ' ' {
		n, _ := r.Read(first[1:cap(first)]) // a partial read is enough to name the protocol
		return h, fmt.Errorf("what listens there speaks %s: %w", protocol(first[:1+n]), ErrForeign)
	}
	f, err := ReadFrame(io.MultiReader(bytes.NewReader(first), r), maxBody)
	switch {
	case errors.Is(err, ErrVersion):
		return h, fmt.Errorf("what listens there speaks another protocol, or another version: %w", err)
	case err != nil:
		return h, fmt.Errorf("read hello: %w", err)
	case f.Kind != KindHello:
		return h, fmt.Errorf("read hello: a frame of kind %d came first", f.Kind)
	case f.Code != OK:
		return h, &Error{Code: f.Code, Message: string(f.Body), Epoch: f.Epoch}
	}
	if err := json.Unmarshal(f.Body, &h); err != nil {
		return h, fmt.Errorf("read hello: %w", err)
	}
	return h, nil
}

// protocol guesses the protocol of an answer that begins with b.
func protocol(b []byte) string {
	switch {
	case bytes.HasPrefix(b, []byte("HTTP/")):
		return "HTTP"
	case bytes.HasPrefix(b, []byte("-ERR")):
		return "the Redis protocol"
	}
	return "another protocol"
}

// Generation identifies an incarnation of a cluster's metadata. N counts the recoveries since
// the cluster was created, and ID distinguishes recoveries with the same N. Nodes of different
// generations exchange nothing but their generation.
type Generation struct {
	N  uint64 `json:"n"`
	ID string `json:"id"`
}

// String formats g for display.
func (g Generation) String() string {
	if g.ID == "" {
		return fmt.Sprint(g.N)
	}
	return fmt.Sprintf("%d (%s)", g.N, g.ID)
}

// CheckAddr validates an address to dial: host:port.
func CheckAddr(addr string) error {
	host, port, err := splitAddr(addr)
	switch {
	case err != nil:
		return err
	case host == "":
		return fmt.Errorf("address %q names no host: must be host:port, as 127.0.0.1%s", addr, addr)
	case port == 0:
		return fmt.Errorf("address %q: port 0 cannot be dialled: write the port that the node listens on", addr)
	}
	return nil
}

// CheckListen validates an address to listen on. Unlike CheckAddr it allows an empty host (all
// interfaces) and port 0 (any free port).
func CheckListen(addr string) error {
	_, _, err := splitAddr(addr)
	return err
}

// CheckHost validates a host name or IP address to dial, without a port.
func CheckHost(host string) error {
	ip, err := parseIP(host)
	switch {
	case err == nil && ip.IsUnspecified():
		return fmt.Errorf("host %q stands for every address of this machine, so nobody can dial it: name one of them", host)
	case err == nil:
		return nil
	}
	if ip, err := parseIP(strings.Trim(host, "[]")); err == nil {
		return fmt.Errorf("%q: no brackets belong here: write %s", host, ip)
	}
	if bare, _, err := splitAddr(host); err == nil && bare != "" {
		return fmt.Errorf("%q has a port, and only a host belongs here: write %s", host, bare)
	}
	return checkHost(host)
}

// splitAddr takes host:port apart. Both are well-formed; host may be empty, port 0.
func splitAddr(addr string) (host string, port int, err error) {
	if addr == "" {
		return "", 0, errors.New("the address is empty: must be host:port, as 127.0.0.1:7400")
	}
	if scheme, rest, ok := strings.Cut(addr, "://"); ok {
		rest, _, _ = strings.Cut(rest, "/")
		return "", 0, fmt.Errorf("address %q is a URL: must be host:port without %s://, as %s", addr, scheme, rest)
	}
	colon := strings.LastIndexByte(addr, ':')
	if ip, err := parseIP(strings.Trim(addr, "[]")); err == nil && (colon < 0 || ip.Is6()) {
		return "", 0, fmt.Errorf("address %q has no port: must be host:port, as %s", addr, netip.AddrPortFrom(ip, 7400))
	}
	if colon < 0 {
		return "", 0, fmt.Errorf("address %q has no port: must be host:port, as 127.0.0.1:7400", addr)
	}
	host = addr[:colon]
	number, err := strconv.ParseUint(addr[colon+1:], 10, 16)
	if err != nil {
		return "", 0, fmt.Errorf("address %q: the port must be a number up to 65535", addr)
	}
	port = int(number)
	if inner, ok := strings.CutPrefix(host, "["); ok {
		host = strings.TrimSuffix(inner, "]")
		if ip, err := parseIP(host); err != nil || !ip.Is6() || host == inner {
			return "", 0, fmt.Errorf("address %q: only an IPv6 address belongs in brackets, as [::1]:7400", addr)
		}
		return host, port, nil
	}
	if host == "" {
		return host, port, nil
	}
	if err := checkHost(host); err != nil {
		return "", 0, fmt.Errorf("address %q: %w", addr, err)
	}
	return host, port, nil
}

// hostName matches a host name of RFC 1123, with the underscores that some networks have.
var hostName = regexp.MustCompile(`^([A-Za-z0-9_]([A-Za-z0-9_-]{0,61}[A-Za-z0-9_])?\.)*[A-Za-z0-9_]([A-Za-z0-9_-]{0,61}[A-Za-z0-9_])?\.?$`)

// onlyDigits matches hosts that are valid only as IPv4 addresses.
var onlyDigits = regexp.MustCompile(`^[0-9.]+$`)

// parseIP reads an IP address. What may follow it after % is the name of a network interface.
func parseIP(s string) (netip.Addr, error) {
	ip, err := netip.ParseAddr(s)
	if err == nil && ip.Zone() != "" && !name.MatchString(ip.Zone()) {
		return ip, fmt.Errorf("%s is no network interface", quoteShort(ip.Zone()))
	}
	return ip, err
}

func checkHost(host string) error {
	ip, err := parseIP(host)
	switch {
	case err == nil && ip.Is6():
		return errors.New("an IPv6 address belongs in brackets, as [::1]:7400")
	case err != nil && (len(host) > 253 || !hostName.MatchString(host) || onlyDigits.MatchString(host)):
		return fmt.Errorf("%s is neither a host name nor an IP address", quoteShort(host))
	}
	return nil
}

// name matches the names and ids of nodes and clusters. They are safe in file names and on terminals.
var name = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._-]{0,62}$`)

// CheckName validates the name or id of a node or cluster.
func CheckName(s string) error {
	if !name.MatchString(s) {
		return fmt.Errorf("%s: 1 to 63 letters, digits, dots, dashes and underscores are needed, a letter or digit first", quoteShort(s))
	}
	return nil
}

// maxText is the length limit of CheckText, in bytes.
const maxText = 255

// CheckText validates a node's free-form attribute, such as its zone or version, for display on terminals.
func CheckText(s string) error {
	if len(s) > maxText || !utf8.ValidString(s) || strings.ContainsFunc(s, func(r rune) bool { return !unicode.IsPrint(r) }) {
		return fmt.Errorf("%s: at most %d bytes of text that can be printed are needed", quoteShort(s), maxText)
	}
	return nil
}

// quoteShort is s for a message: what cannot be printed is escaped, what is long is truncated.
func quoteShort(s string) string {
	const most = 80
	if len(s) > most {
		return fmt.Sprintf("%q... (%d bytes)", s[:most], len(s))
	}
	return strconv.Quote(s)
}

// Check validates i. Call it on every Introduction received: ids become file names, and names
// are printed on terminals.
func (i *Introduction) Check() error {
	if i.ClusterID != "" { // a node may belong to none
		if err := CheckName(i.ClusterID); err != nil {
			return fmt.Errorf("cluster id %w", err)
		}
	}
	if err := CheckName(i.NodeID); err != nil {
		return fmt.Errorf("node id %w", err)
	}
	if err := CheckName(i.Name); err != nil {
		return fmt.Errorf("node name %w", err)
	}
	return CheckAddrs(i.Addr, i.GossipAddr, i.HTTPAddr, i.RESPAddr)
}

// CheckAddrs validates a node's addresses, skipping empty ones.
func CheckAddrs(addrs ...string) error {
	for _, a := range addrs {
		if a == "" {
			continue
		}
		if err := CheckAddr(a); err != nil {
			return err
		}
	}
	return nil
}

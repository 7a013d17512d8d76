package otlp

import (
	"cmp"
	"crypto/tls"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/url"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/cli/internal/base"
	"github.com/ringcore/ringcore/internal/certs"
)

// Variables that OpenTelemetry defines for every program that exports traces. Each of those of OTLP has a form for traces alone,
// which counts before the general one.
const (
	otelEndpoint    = "OTEL_EXPORTER_OTLP_ENDPOINT"
	otelTraces      = "OTEL_EXPORTER_OTLP_TRACES_ENDPOINT"
	otelInsecure    = "OTEL_EXPORTER_OTLP_INSECURE"
	otelCertificate = "OTEL_EXPORTER_OTLP_CERTIFICATE"
	otelClientCert  = "OTEL_EXPORTER_OTLP_CLIENT_CERTIFICATE"
	otelClientKey   = "OTEL_EXPORTER_OTLP_CLIENT_KEY"
	otelHeaders     = "OTEL_EXPORTER_OTLP_HEADERS"
	otelCompression = "OTEL_EXPORTER_OTLP_COMPRESSION"
	otelTimeout     = "OTEL_EXPORTER_OTLP_TIMEOUT"
	otelProtocol    = "OTEL_EXPORTER_OTLP_PROTOCOL"
	otelExporter    = "OTEL_TRACES_EXPORTER"
	otelDisabled    = "OTEL_SDK_DISABLED"
	otelService     = "OTEL_SERVICE_NAME"
	otelAttributes  = "OTEL_RESOURCE_ATTRIBUTES"
)

// Collectors listen at these ports unless told otherwise.
const otelPortGRPC, otelPortHTTP = "4317", "4318"

// otelTarget is a collector, and how to send it spans.
type otelTarget struct {
	url      string      // empty if nothing is traced
	tls      *tls.Config // nil for the defaults
	protocol string      // as the variable names it; "" if it does not
	gzip     bool
	headers  map[string]string
	timeout  time.Duration     // of a request; 0 for none
	resource map[string]string // attributes of this process
	problem  string            // what is wrong with the variables, and what is done instead; for the log
}

// otelEnv reads OpenTelemetry's variables into a target. They are meant for every program of a host, so what is
// wrong in them is no reason not to start.
type otelEnv struct {
	otelTarget
	getenv func(string) string
}

// otelFromEnv is the collector that the variables name.
func otelFromEnv(getenv func(string) string) otelTarget {
	e := otelEnv{getenv: getenv}
	if strings.EqualFold(getenv(otelDisabled), "true") || strings.EqualFold(getenv(otelExporter), "none") || e.value(otelEndpoint) == "" {
		return otelTarget{}
	}
	e.readOptions()
	u, err := e.endpoint()
	if err == nil {
		err = e.aim(u)
	}
	return e.target(err)
}

// otelAt is the collector at u, with what the variables say besides the address.
func otelAt(u *url.URL, getenv func(string) string) otelTarget {
	e := otelEnv{getenv: getenv}
	e.readOptions()
	return e.target(e.aim(u))
}

func (e *otelEnv) target(err error) otelTarget {
	if err != nil {
		return otelTarget{problem: "nothing is traced: " + err.Error()}
	}
	return e.otelTarget
}

func (e *otelEnv) warn(format string, args ...any) {
	e.problem = strings.TrimPrefix(e.problem+"; "+fmt.Sprintf(format, args...), "; ")
}

// value is the variable's value for traces.
func (e *otelEnv) value(name string) string {
	return cmp.Or(strings.TrimSpace(e.getenv(strings.Replace(name, "_OTLP_", "_OTLP_TRACES_", 1))), strings.TrimSpace(e.getenv(name)))
}

// choice is the variable's value in lower case, if it is one of known; else "".
func (e *otelEnv) choice(name string, known ...string) string {
	value := strings.ToLower(e.value(name))
	if value != "" && !slices.Contains(known, value) {
		e.warn("%s is ignored: %q is none of %s", name, value, strings.Join(known, ", "))
		return ""
	}
	return value
}

// pairs reads name=value,name=value, percent-encoded. The values may be secret.
func (e *otelEnv) pairs(variable string) map[string]string {
	pairs := map[string]string{}
	for i, pair := range strings.Split(e.value(variable), ",") {
		name, value, ok := strings.Cut(pair, "=")
		name = strings.TrimSpace(name)
		if plain, err := url.PathUnescape(strings.TrimSpace(value)); ok && err == nil && name != "" {
			pairs[name] = plain
		} else if strings.TrimSpace(pair) != "" {
			e.warn("item %d of %s is ignored: write name=value, percent-encoded", i+1, variable)
		}
	}
	return pairs
}

func (e *otelEnv) readOptions() {
	e.protocol = e.choice(otelProtocol, "grpc", "http/protobuf", "http/json")
	e.gzip = e.choice(otelCompression, "gzip", "none") == "gzip"
	e.headers = e.pairs(otelHeaders)
	e.timeout = exportTimeout
	if text := e.value(otelTimeout); text != "" {
		if ms, err := strconv.ParseUint(text, 10, 31); err != nil {
			e.warn("%s %q is no number of milliseconds: %s is used", otelTimeout, text, exportTimeout)
		} else {
			e.timeout = time.Duration(ms) * time.Millisecond
		}
	}
	e.resource = map[string]string{"service.name": "ringcore"}
	maps.Copy(e.resource, e.pairs(otelAttributes))
	if name := e.value(otelService); name != "" {
		e.resource["service.name"] = name
	}
}

// endpoint is the URL that takes traces. That of otelTraces is used as it is; otelEndpoint is a base.
func (e *otelEnv) endpoint() (*url.URL, error) {
	name := otelTraces
	text := e.value(otelEndpoint)
	if strings.TrimSpace(e.getenv(name)) == "" {
		name = otelEndpoint
	}
	if !strings.Contains(text, "://") { // as exporters by gRPC take it
		scheme := "https://"
		if e.choice(otelInsecure, "true", "false") == "true" {
			scheme = "http://"
		}
		text = scheme + text
	}
	u, err := url.Parse(text)
	if err != nil || u.Hostname() == "" || u.Scheme != "http" && u.Scheme != "https" {
		return nil, fmt.Errorf("%s is no address of a collector that takes OTLP over HTTP; write https://host:%s, or pass --trace-endpoint", name, otelPortHTTP)
	}
	grpc := e.protocol == "grpc"
	grpcPort := u.Port() == otelPortGRPC && (grpc || e.protocol == "") || grpc && u.Port() == "" && u.Scheme == "http"
	switch {
	case name == otelTraces && !grpc:
		u.Path = cmp.Or(u.Path, "/")
		if grpcPort {
			e.warn("%s names the collector's port for gRPC, but spans go by HTTP: write port %s", name, otelPortHTTP)
		}
		return u, nil
	case grpcPort:
		u.Host = net.JoinHostPort(u.Hostname(), otelPortHTTP)
		u.Path = ""
		e.warn("%s names the collector's port for gRPC; spans go by HTTP, to %s; --trace-endpoint says another address", name, u.Host)
	case grpc:
		e.warn("%s asks for gRPC, but spans go by HTTP, to the same port", otelProtocol)
	case strings.HasSuffix(u.Path, tracesPath):
		e.warn("%s is a base, to which %s is added: for a complete URL set %s", name, tracesPath, otelTraces)
	}
	return u.JoinPath(tracesPath), nil
}

// tracesPath is where a collector takes traces.
const tracesPath = "/v1/traces"

// aim sets the target's URL, and reads the certificates if that needs them.
func (e *otelEnv) aim(u *url.URL) (err error) {
	e.url = u.String()
	if u.Scheme != "https" {
		return nil
	}
	e.tls = &tls.Config{MinVersion: tls.VersionTLS12}
	if path := e.value(otelCertificate); path != "" {
		if e.tls.RootCAs, err = certs.ReadPool(path); err != nil {
			return fmt.Errorf("%s: %w", otelCertificate, err)
		}
	}
	cert, key := e.value(otelClientCert), e.value(otelClientKey)
	if cert == "" && key == "" {
		return nil
	}
	if cert == "" || key == "" {
		return errors.New("set both " + otelClientCert + " and " + otelClientKey + ", or neither")
	}
	if _, err := certs.ReadPair(cert, key); err != nil {
		return fmt.Errorf("%s: %w", otelClientCert, err)
	}
	e.tls.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { // it may have been renewed
		pair, err := certs.ReadPair(cert, key)
		return &pair, err
	}
	return nil
}

// Settings say where traces go.
type Settings struct {
	endpoint string
	ratio    float64
}

// Flags adds --trace-endpoint and --trace-ratio to cmd.
func (s *Settings) Flags(cmd *cobra.Command) {
	f := cmd.Flags()
	f.StringVar(&s.endpoint, "trace-endpoint", "", "OpenTelemetry collector that spans are sent to by OTLP over HTTP, as http://127.0.0.1:4318 ("+otelEndpoint+"; nothing is traced)")
	f.Float64Var(&s.ratio, "trace-ratio", 0, "fraction (0 to 1) of untraced requests that start a trace")
}

// Target is where to send, as --trace-endpoint says, or else the variables that OpenTelemetry defines for all
// programs of a host; without a url nothing is traced.
func (s *Settings) Target(getenv func(string) string) (otelTarget, error) {
	if s.ratio < 0 || s.ratio > 1 {
		return otelTarget{}, base.Usagef("write a number from 0 to 1", "--trace-ratio is %v", s.ratio)
	}
	if s.endpoint == "" {
		return otelFromEnv(getenv), nil
	}
	u, err := url.Parse(s.endpoint)
	if err != nil || u.Host == "" || u.Scheme != "http" && u.Scheme != "https" {
		return otelTarget{}, base.Usagef("write http://host:4318", "--trace-endpoint %q is no address of a collector", s.endpoint)
	}
	if !strings.HasSuffix(u.Path, tracesPath) {
		u = u.JoinPath(tracesPath)
	}
	return otelAt(u, getenv), nil
}

// Open has the node's spans exported, if there is where to; what it returns must be called when the node
// has closed.
func (s *Settings) Open(getenv func(string) string, cfg *ringcore.Config) (done func(), err error) {
	target, err := s.Target(getenv)
	if target.problem != "" {
		cfg.Logger.Warn("traces", "err", target.problem)
	}
	if err != nil || target.url == "" {
		return func() {}, err
	}
	node := cfg.Name
	if node == "" {
		node, _ = os.Hostname() // as the node does, which says what is wrong with it
	}
	e := newExporter(target, node, s.ratio, cfg.Logger)
	cfg.Tracer = e
	return e.Close, nil
}

package access

import (
	"cmp"
	"errors"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/ringcore/ringcore/cli/internal/base"
	"github.com/ringcore/ringcore/internal/auth"
	"github.com/ringcore/ringcore/internal/certs"
)

func (a *app) certsCommand() *cobra.Command {
	verbs := []*cobra.Command{a.certsInit(), a.certsNode(), a.certsClient(), a.certsToken(), a.certsRotate(), a.certsRetire()}
	for _, cmd := range verbs {
		cmd.PreRunE = func(cmd *cobra.Command, _ []string) error {
			if d, err := cmd.Flags().GetDuration("lifetime"); err == nil && d <= 0 {
				return base.Usagef("pass for example --lifetime 720h", "the lifetime is %s", d)
			}
			if a.CertsDir == "" {
				return base.Usagef("pass --certs-dir DIR, or set RINGCORE_CERTS_DIR", "there is no certificates directory")
			}
			return nil
		}
	}
	return base.Group("certs", "Make certificates and join tokens; needs no running cluster", verbs...)
}

// wrote prints the files that a command has written to dir.
func (a *app) wrote(dir string, files ...string) error {
	said := "wrote"
	for i, name := range files {
		files[i] = filepath.Join(dir, name)
		said += " " + files[i]
	}
	return a.Done(said, map[string][]string{"files": files})
}

func (a *app) certsInit() *cobra.Command {
	var ifMissing bool
	cmd := base.Command("init --certs-dir DIR", "Make a certificate authority, and a client certificate for the user admin", func(*cobra.Command, []string) error {
		err := certs.Init(a.CertsDir)
		if errors.Is(err, certs.ErrExists) {
			if ifMissing {
				return a.Done(err.Error(), map[string][]string{"files": {}})
			}
			return &base.Failure{Code: base.ExitRefused, Err: err, Hint: "ringcore certs rotate replaces it"}
		}
		if err != nil {
			return err
		}
		return a.wrote(a.CertsDir, "ca.crt", "ca.key", "client.crt", "client.key")
	})
	cmd.Flags().BoolVar(&ifMissing, "if-missing", false, "succeed without a change if there is an authority already")
	return cmd
}

// issueFlags adds the flags of the commands that sign a certificate.
func issueFlags(cmd *cobra.Command) (out *string, lifetime *time.Duration) {
	return cmd.Flags().String("out", "", "write a certificates directory for its holder there, with ca.crt and without ca.key"),
		cmd.Flags().Duration("lifetime", certs.Lifetime, "how long the certificate is valid")
}

func (a *app) certsNode() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "node HOST... --certs-dir DIR",
		Short:   "Make or renew node.crt and node.key, for the names and IP addresses by which a node is reached",
		Example: "  ringcore certs node --certs-dir certs --out db1 db1.example.com 10.0.0.1",
		Args:    cobra.MinimumNArgs(1),
	}
	out, lifetime := issueFlags(cmd)
	cmd.RunE = func(_ *cobra.Command, hosts []string) error {
		if err := certs.CheckHosts(hosts); err != nil {
			return base.AsUsage(err)
		}
		dir := cmp.Or(*out, a.CertsDir)
		if err := certs.IssueNode(a.CertsDir, dir, hosts, *lifetime); err != nil {
			return err
		}
		for _, host := range hosts {
			if domain, wild := strings.CutPrefix(host, "*."); wild && !strings.Contains(strings.TrimSuffix(domain, "."), ".") {
				a.Note("note: OpenSSL, curl and redis-cli match no name to %s: they need two labels or more after the *", host)
			}
		}
		return a.wrote(dir, "node.crt", "node.key")
	}
	return cmd
}

func (a *app) certsClient() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "client NAME --role read|write|admin|worker --certs-dir DIR",
		Short:   "Make a user's certificate: client.NAME.crt, or client.crt with --out",
		Example: "  ringcore certs client --certs-dir certs --out shop shop --role write\n  ringcore kv put --certs-dir shop hello world",
	}
	out, lifetime := issueFlags(cmd)
	role := cmd.Flags().String("role", "", "read, write, admin or worker (required)")
	cmd.RunE = func(_ *cobra.Command, args []string) error {
		_, err := auth.ParseRole(*role)
		if err = cmp.Or(auth.CheckName(args[0]), err); err != nil {
			return base.AsUsage(err)
		}
		if err := certs.IssueClient(a.CertsDir, *out, args[0], *role, *lifetime); err != nil {
			return err
		}
		if *out == "" {
			return a.wrote(a.CertsDir, "client."+args[0]+".crt", "client."+args[0]+".key")
		}
		return a.wrote(*out, "client.crt", "client.key")
	}
	return cmd
}

func (a *app) certsToken() *cobra.Command {
	var lifetime time.Duration
	cmd := base.Command("token --certs-dir DIR", "Print a one-time token with which a new node gets its certificate (start --join-token)", func(*cobra.Command, []string) error {
		token, err := certs.NewToken(a.CertsDir, lifetime)
		if err != nil {
			return err
		}
		return a.Done(token, map[string]string{"token": token})
	})
	base.DurationFlag(cmd, &lifetime, "lifetime", time.Hour, "how long the token is valid")
	return cmd
}

func (a *app) certsRotate() *cobra.Command {
	return base.Command("rotate --certs-dir DIR", "Make a new authority; the old one stays trusted until certs retire", func(*cobra.Command, []string) error {
		if err := certs.Rotate(a.CertsDir); err != nil {
			return err
		}
		defer a.Note("next: copy ca.crt to all nodes and clients, then renew their certificates, then run ringcore certs retire")
		return a.wrote(a.CertsDir, "ca.crt", "ca.key")
	})
}

func (a *app) certsRetire() *cobra.Command {
	return base.Command("retire --certs-dir DIR", "Remove the old authorities from ca.crt, once all certificates are renewed", func(*cobra.Command, []string) error {
		if err := certs.Retire(a.CertsDir); err != nil {
			return err
		}
		return a.wrote(a.CertsDir, "ca.crt")
	})
}

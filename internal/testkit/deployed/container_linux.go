package deployed

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
	"syscall"
)

// mount puts a file or folder of this machine into a container.
type mount struct {
	from, to string
	readOnly bool
}

// container is a root directory on a host. Only its mounts are writable for a user other than root.
type container struct {
	host        *Host
	root        string
	workDir     string
	user, group int
	env         []string
	command     []string
}

func (w *World) newContainer(h *Host, image Image, mounts []mount) *container {
	c := &container{host: h, root: w.NewDir("root"), user: image.User, group: image.User}
	c.env = slices.Concat(image.Env, []string{"HOSTNAME=" + h.name})
	etc := filepath.Join(c.root, "etc")
	w.must(os.Mkdir(etc, 0o755))
	w.must(os.WriteFile(filepath.Join(etc, "resolv.conf"), []byte("nameserver "+routerIP+"\n"+h.resolver), 0o644))
	w.must(os.WriteFile(filepath.Join(etc, "hosts"), []byte("127.0.0.1 localhost\n"+h.IP+" "+h.name+"\n"), 0o644))
	all := []mount{{"/proc", "/proc", true}, {"/dev/null", "/dev/null", false}, {filepath.Join(w.Dir, "archive"), "/archive", false}}
	for to, from := range image.Files {
		all = append(all, mount{from, to, true})
	}
	for _, m := range append(all, mounts...) {
		w.bind(m, filepath.Join(c.root, m.to))
	}
	return c
}

func (w *World) bind(m mount, target string) {
	source, err := os.Stat(m.from)
	w.must(err)
	if source.IsDir() {
		w.must(os.MkdirAll(target, 0o755))
	} else {
		w.must(os.MkdirAll(filepath.Dir(target), 0o755))
		w.must(os.WriteFile(target, nil, 0o644))
	}
	w.must(syscall.Mount(m.from, target, "", syscall.MS_BIND, ""))
	if m.readOnly {
		w.must(syscall.Mount("", target, "", syscall.MS_BIND|syscall.MS_REMOUNT|syscall.MS_RDONLY, ""))
	}
}

// start starts a process, which is killed when ctx ends.
func (c *container) start(ctx context.Context, out io.Writer, command []string) (*exec.Cmd, error) {
	program := command[0]
	if !path.IsAbs(program) {
		program = "/usr/bin/" + program
	}
	cmd := exec.CommandContext(ctx, program, command[1:]...)
	cmd.Dir = cmp.Or(c.workDir, "/")
	cmd.Env = c.env
	cmd.Stdout = out
	cmd.Stderr = out
	cmd.SysProcAttr = &syscall.SysProcAttr{
		Chroot:     c.root,
		Credential: &syscall.Credential{Uid: uint32(c.user), Gid: uint32(c.group)},
		Setsid:     true, // Linux shares the processors by session, so a container gets a share of its own
	}
	return cmd, c.host.inside(cmd.Start)
}

// run returns the output of a command.
func (c *container) run(ctx context.Context, command []string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	var out bytes.Buffer
	cmd, err := c.start(ctx, &out, command)
	if err == nil {
		err = cmd.Wait()
	}
	if err != nil {
		return out.String(), fmt.Errorf("%v: %w: %s", command, err, &out)
	}
	return out.String(), nil
}

// Run runs a command of an image on a host, as root in the directory dir.
func (w *World) Run(h *Host, image, dir string, command ...string) (string, error) {
	c := w.newContainer(h, Image{Files: w.image(image).Files}, []mount{{from: dir, to: "/work"}})
	c.workDir = "/work"
	return c.run(w.t.Context(), command)
}

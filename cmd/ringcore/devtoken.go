package main

import (
	"context"
	"os"
	"path/filepath"
	"slices"

	"github.com/ringcore/ringcore/admin"
)

const (
	devAdmin     = "admin"
	devTokenFile = "admin.token"
)

// writeAdminToken gives a secure dev cluster the user admin, and writes its token next to the
// certificates. If both exist, they stay. It authenticates with the directory's client.crt.
func (d *devCluster) writeAdminToken(ctx context.Context, httpAddr string) error {
	dir := d.configs[0].CertsDir
	if dir == "" {
		return nil
	}
	own := &app{streams: d.app.streams, endpoint: httpAddr, certsDir: dir, timeout: d.app.timeout, getenv: func(string) string { return "" }}
	api, err := own.api()
	if err != nil {
		return err
	}
	var users []admin.UserView
	if err := api.get(ctx, "/v1/users", nil, &users); err != nil {
		return err
	}
	file := filepath.Join(dir, devTokenFile)
	var made admin.UserToken
	switch kept, _ := os.ReadFile(file); {
	case !slices.ContainsFunc(users, func(u admin.UserView) bool { return u.Name == devAdmin }):
		err = api.post(ctx, "/v1/users", admin.UserRequest{Name: devAdmin, Role: "admin"}, &made)
	case len(kept) == 0:
		err = api.post(ctx, "/v1/users/"+devAdmin+"/rotate", struct{}{}, &made)
	default:
		return nil
	}
	if err != nil {
		return err
	}
	_ = os.Remove(file) // an old one would keep its mode
	return os.WriteFile(file, []byte(made.Token+"\n"), 0o600)
}

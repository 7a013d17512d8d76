// Command node runs the services of package lots. At --listen it serves a handler that only reads the body, which
// make bench NAME=services compares them with.
package main

import (
	"io"
	"net/http"
	"os"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/cli"
	"github.com/ringcore/ringcore/internal/testkit/lots"
)

func main() {
	services := lots.Services
	if os.Getenv(lots.CatalogsEnv) != "" {
		services = append(services, lots.Small.Service(), lots.Large.Service())
	}
	if os.Getenv(lots.FlowsEnv) != "" {
		services = append(services, lots.Flows())
	}
	if os.Getenv(lots.ProfilesEnv) != "" {
		services = append(services, lots.Profiles())
	}
	if url := os.Getenv(lots.MailEnv); url != "" {
		services = append(services, lots.Mails(url))
	}
	if url := os.Getenv(lots.ProviderEnv); url != "" {
		services = append(services, lots.Cards(url)...)
	}
	if bank := os.Getenv(lots.BankEnv); bank != "" {
		shop := lots.Shop{Bank: bank, Gifts: os.Getenv(lots.GiftsEnv) != ""}
		services = append(services, shop.Services()...)
	}
	cli.Program{
		Config: ringcore.Config{Services: services},
		Handler: func(*ringcore.Node) http.Handler {
			return http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
				_, _ = io.Copy(io.Discard, r.Body) // the server closes a connection whose body is left unread
			})
		},
	}.Main()
}

package lots

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/typed"
)

// MailEnv is a variable that, if set, has a node run Mails. It is the URL that takes them.
const MailEnv = "LOTS_MAIL"

// Post sends the mail of its key, for which the server needs the given time.
var Post = typed.Command[time.Duration, None]{Service: "mails", Name: "post"}

var sendMail = typed.Task[time.Duration, None]{Service: "mails", Name: "send", Retry: typed.Retry{Tries: 1}, AtOnce: 2000}

// Mails returns a service whose tasks call the server at url, and tell it their process.
func Mails(url string) ringcore.Service {
	client := &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: sendMail.AtOnce}}
	send := func(ctx context.Context, run typed.Run, takes time.Duration) (None, error) {
		target := fmt.Sprintf("%s?key=%s&ms=%d&interrupted=%d&pid=%d", url, run.Key, takes.Milliseconds(), run.Interrupted, os.Getpid())
		req, err := http.NewRequestWithContext(ctx, http.MethodPost, target, nil)
		if err != nil {
			return None{}, err
		}
		res, err := client.Do(req)
		if err != nil {
			return None{}, err
		}
		return None{}, res.Body.Close()
	}
	post := func(tx *ringcore.Tx, takes time.Duration) (None, error) { return None{}, sendMail.Start(tx, takes) }
	return typed.Service("mails", Post.By(post), sendMail.By(send))
}

package sites

import (
	"net/http"
	"testing"
	"time"
)

func TestStandbyThatIsPausedRunsNothingAfterItsPromotion(t *testing.T) {
	simulate(t, 1, withShops(8), func(t *testing.T, a *site) {
		b := a.another(1, withShops(8))
		_, err := order.Do(t.Context(), a.Node(0), shopKey(0), 10*time.Second)
		a.Must(err)
		archiver, importer := pair(a, b)
		b.wantHTTP("POST", "/v1/pending/shops/pause", "", http.StatusOK, `"paused":true`)
		archiver.stop()
		b.wantHTTP("POST", "/v1/standby/promote", `{"stopped":true,"accept_loss":true}`, http.StatusOK, `"role":"primary"`)
		b.Must(importer.wait())
		time.Sleep(15 * time.Second)
		if got := b.shop(0); got.Fired != 0 {
			t.Fatalf("during the pause: %+v", got)
		}
		b.wantHTTP("POST", "/v1/pending/shops/resume", "", http.StatusOK, `"paused":false`)
		time.Sleep(time.Second)
		b.AwaitIdle()
		if got := b.shop(0); got.Fired != 1 || got.Receipts != 1 {
			t.Fatalf("after the pause: %+v", got)
		}
	})
}

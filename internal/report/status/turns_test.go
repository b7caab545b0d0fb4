package status

import (
	"context"
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/consul-vip/consul-vip/internal/lib/liveness"
)

// slowReader is a client that takes nothing of its answer until the context ends.
type slowReader struct {
	http.ResponseWriter
	ctx context.Context
}

func (w slowReader) Write(p []byte) (int, error) {
	<-w.ctx.Done()
	return len(p), nil
}

func TestTwoAnswersAtATime(t *testing.T) {
	for path, other := range map[string]string{"/metrics": Path, Path: "/metrics"} {
		synctest.Test(t, func(t *testing.T) {
			h := handler(withVIPs(2), liveness.New())
			ctx, read := context.WithCancel(t.Context())
			var readers sync.WaitGroup
			for range 2 {
				code, _ := get(h, path)
				assert.Equal(t, http.StatusOK, code, path)
				readers.Go(func() {
					h.ServeHTTP(slowReader{httptest.NewRecorder(), ctx}, httptest.NewRequest(http.MethodGet, path, nil))
				})
				synctest.Wait()
			}
			began := time.Now()
			for _, free := range []string{other, "/healthz", "/readyz"} {
				code, _ := get(h, free)
				assert.Equal(t, http.StatusOK, code, "%s beside %s", free, path)
			}
			code, _ := get(h, path)
			assert.Equal(t, http.StatusServiceUnavailable, code, path)
			assert.Equal(t, time.Second, time.Since(began), path)

			time.AfterFunc(900*time.Millisecond, read)
			code, _ = get(h, path)
			assert.Equal(t, http.StatusOK, code, "%s gets a turn that ends while it waits", path)
			readers.Wait()
		})
	}
}

package shardglass

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

// tlsNode stands for a node, or for a proxy that also offers HTTP/2.
type tlsNode struct {
	*httptest.Server
	connections atomic.Int32
	caPath      string
}

type connectionNumber struct{}

// startTLSNode names a CA file that does not exist yet. Go has read the system's CAs by then, so it
// ignores that file, as it does on macOS.
func startTLSNode(t *testing.T, serve func(*http.Request)) *tlsNode {
	must(x509.SystemCertPool())
	node := &tlsNode{caPath: filepath.Join(t.TempDir(), "ca.crt")}
	node.Server = httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		serve(r)
		w.Header().Set("ETag", `"1"`)
	}))
	node.TLS = &tls.Config{NextProtos: []string{"h2", "http/1.1"}}
	node.Config.ConnContext = func(ctx context.Context, _ net.Conn) context.Context {
		return context.WithValue(ctx, connectionNumber{}, node.connections.Add(1))
	}
	node.StartTLS()
	t.Setenv("SHARDGLASS_URL", node.URL)
	t.Setenv("SSL_CERT_FILE", node.caPath)
	shared = sharedTransport{}
	configuredNodes()[0].responseTimeout.least = time.Minute // so that a slow machine causes no resend
	t.Cleanup(node.Close)
	t.Cleanup(node.CloseClientConnections)
	return node
}

func (n *tlsNode) writeCA(t *testing.T) {
	ca := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: n.Certificate().Raw})
	equal(t, os.WriteFile(n.caPath, ca, 0o600), nil)
}

func callTogether(t *testing.T, callers int) {
	results := make(chan error)
	for i := 0; i < callers; i++ {
		go func() {
			results <- Put(background, "k", nil)
		}()
	}
	for i := 0; i < callers; i++ {
		equal(t, <-results, nil)
	}
}

// barrier holds each request until `count` are open, so that each needs a connection.
func barrier(count int) func(*http.Request) {
	var lock sync.Mutex
	arrived, full := 0, make(chan struct{})
	return func(*http.Request) {
		lock.Lock()
		own := full
		if arrived++; arrived%count == 0 {
			close(full)
			full = make(chan struct{})
		}
		lock.Unlock()
		<-own
	}
}

func TestConcurrentCallsKeepTheirConnections(t *testing.T) {
	node := startTLSNode(t, barrier(64))
	node.writeCA(t)
	for round := 0; round < 20; round++ {
		callTogether(t, 64)
	}
	// Go drops a connection if its writer is 50 ms late, as on a busy machine.
	if count := node.connections.Load(); count < 64 || count > 128 {
		t.Fatalf("%d handshakes", count)
	}
}

func TestATimeoutDoublesOncePerIncidentAndDecays(t *testing.T) {
	timeout, start := learnedTimeout{least: 2 * time.Second}, time.Now()
	at := func(seconds float64) time.Time { return start.Add(time.Duration(seconds * float64(time.Second))) }
	for _, step := range [][3]float64{{0, 0.9, 2}, {0, 50, 4}, {1, 50, 4}, {50, 50, 4}, {60, 60, 2}, {60, 61.5, 3}} {
		timeout.onWaited(at(step[0]), at(step[1]))
		equal(t, timeout.at(at(step[1])).Seconds(), step[2])
	}
}

func TestACAFileThatChangesIsReadAgain(t *testing.T) {
	node := startTLSNode(t, func(*http.Request) {})
	if _, err := Get(background, "k"); !hasCode(err, "tls") || !strings.Contains(err.Error(), node.caPath) {
		t.Fatalf("without the file: %v", err)
	}
	node.writeCA(t)
	must(Get(background, "k"))
	equal(t, os.WriteFile(node.caPath, nil, 0o600), nil)
	must(Get(background, "k"))
}

func TestAProgramKeepsItsOwnTransportAndCAs(t *testing.T) {
	node := startTLSNode(t, func(*http.Request) {})
	standard, trusting := http.DefaultTransport, node.Client().Transport.(*http.Transport)
	defer func() { http.DefaultTransport = standard }()
	changed := &http.Transport{}
	for _, step := range []struct {
		take      func()
		isTrusted bool
	}{
		{func() { http.DefaultTransport = trusting }, true},
		{func() { http.DefaultTransport = changed }, false},
		{func() { changed.TLSClientConfig = trusting.TLSClientConfig }, true},
		{func() { http.DefaultTransport = struct{ http.RoundTripper }{standard} }, false},
	} {
		step.take()
		_, err := Get(background, "k")
		equal(t, err == nil, step.isTrusted)
	}
}

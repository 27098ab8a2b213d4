package shardglass

import (
	"context"
	"encoding/pem"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestACAFileThatChangesIsReadAgain(t *testing.T) {
	node := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("ETag", `"1"`)
	}))
	defer node.Close()
	path := filepath.Join(t.TempDir(), "ca.crt")
	t.Setenv("SHARDGLASS_URL", node.URL)
	t.Setenv("SSL_CERT_FILE", path)
	t.Cleanup(func() { trust.transport = nil })
	if _, err := Get(context.Background(), "k"); !hasCode(err, "tls") || !strings.Contains(err.Error(), path) {
		t.Fatalf("without the file: %v", err)
	}
	ca := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: node.Certificate().Raw})
	if err := os.WriteFile(path, ca, 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := Get(context.Background(), "k"); err != nil {
		t.Fatalf("with the file: %v", err)
	}
}

// The HTTP client. Go reads SSL_CERT_FILE once, so a process would not outlive a change of the CA.

package shardglass

import (
	"crypto/tls"
	"crypto/x509"
	"net/http"
	"os"
	"sync"
	"time"
)

var trust = struct {
	sync.Mutex
	modifiedAt time.Time       // of the CA file that is in use
	transport  *http.Transport // nil until that file has changed
}{modifiedAt: caModifiedAt()}

func newClient() *http.Client {
	// Go would repeat a redirected PUT as a GET, and report that one's success.
	stay := func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	return &http.Client{CheckRedirect: stay, Transport: currentTransport()}
}

// currentTransport returns http.DefaultTransport, or a copy that trusts the CA file as it is now. A
// program that has set its own transport or CAs keeps them.
func currentTransport() http.RoundTripper {
	base, isStandard := http.DefaultTransport.(*http.Transport)
	if !isStandard {
		return http.DefaultTransport
	}
	modifiedAt := caModifiedAt()
	trust.Lock()
	defer trust.Unlock()
	if !modifiedAt.Equal(trust.modifiedAt) {
		if next := withCAFile(base); next != nil {
			if trust.transport != nil {
				trust.transport.CloseIdleConnections()
			}
			trust.modifiedAt, trust.transport = modifiedAt, next
		}
	}
	if trust.transport == nil {
		return base
	}
	return trust.transport
}

// withCAFile returns nil if the file has no certificate, as while it is being written.
func withCAFile(base *http.Transport) *http.Transport {
	roots := x509.NewCertPool()
	pem, err := os.ReadFile(os.Getenv("SSL_CERT_FILE"))
	if err != nil || !roots.AppendCertsFromPEM(pem) {
		return nil
	}
	next := base.Clone()
	if next.TLSClientConfig == nil {
		next.TLSClientConfig = &tls.Config{}
	}
	if next.TLSClientConfig.RootCAs != nil {
		return nil
	}
	next.TLSClientConfig.RootCAs = roots
	return next
}

// caModifiedAt returns the zero time if there is no such file.
func caModifiedAt() time.Time {
	path := os.Getenv("SSL_CERT_FILE")
	if path == "" {
		return time.Time{}
	}
	info, err := os.Stat(path)
	if err != nil {
		return time.Time{}
	}
	return info.ModTime()
}

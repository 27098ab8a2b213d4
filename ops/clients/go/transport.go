// The HTTP client: a copy of http.DefaultTransport that keeps a connection for each concurrent call,
// and trusts the CA file as it is now. Go itself reads SSL_CERT_FILE once, and not on macOS or Windows.

package shardglass

import (
	"crypto/tls"
	"crypto/x509"
	"net/http"
	"os"
	"sync"
	"time"
)

// Per node. Go's default of two would cost most concurrent calls a TLS handshake.
const idleConnectionsMax = 1024

var shared sharedTransport

type sharedTransport struct {
	sync.Mutex
	transport    *http.Transport
	base         *http.Transport // what it is a copy of
	baseTLS      *tls.Config
	roots        *x509.CertPool // nil until the CA file has been read
	caModifiedAt time.Time
}

func newClient() *http.Client {
	// Go would repeat a redirected PUT as a GET, and report that one's success.
	stay := func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	return &http.Client{CheckRedirect: stay, Transport: shared.current()}
}

// current leaves a program the transport, the CAs and the size of the pool that it has set itself.
func (s *sharedTransport) current() http.RoundTripper {
	base, isStandard := http.DefaultTransport.(*http.Transport)
	if !isStandard {
		return http.DefaultTransport
	}
	modifiedAt := caModifiedAt()
	s.Lock()
	defer s.Unlock()
	hasNewRoots := !modifiedAt.Equal(s.caModifiedAt) && s.readRoots(modifiedAt)
	if hasNewRoots || s.base != base || s.baseTLS != base.TLSClientConfig {
		if s.transport != nil {
			s.transport.CloseIdleConnections()
		}
		s.transport = copyTransport(base, s.roots)
		s.base, s.baseTLS = base, base.TLSClientConfig // after the copy, which can set that field
	}
	return s.transport
}

// readRoots returns false if the file has no certificate, as while it is being written.
func (s *sharedTransport) readRoots(modifiedAt time.Time) bool {
	pem, err := os.ReadFile(os.Getenv("SSL_CERT_FILE"))
	if err != nil {
		return false
	}
	roots := x509.NewCertPool()
	// The system's CAs count only until the file changes: Go's copy of them has the file's old CAs.
	if system, err := x509.SystemCertPool(); err == nil && s.roots == nil {
		roots = system
	}
	if !roots.AppendCertsFromPEM(pem) {
		return false
	}
	s.roots, s.caModifiedAt = roots, modifiedAt
	return true
}

func copyTransport(base *http.Transport, roots *x509.CertPool) *http.Transport {
	next := base.Clone()
	if next.MaxIdleConnsPerHost == 0 {
		next.MaxIdleConns, next.MaxIdleConnsPerHost = 0, idleConnectionsMax
	}
	if next.TLSClientConfig == nil {
		next.TLSClientConfig = &tls.Config{}
	}
	if next.TLSClientConfig.RootCAs == nil {
		next.TLSClientConfig.RootCAs = roots
	}
	// Under HTTP/2, which a proxy may offer, every retry would use the connection that fell silent.
	next.TLSNextProto = map[string]func(string, *tls.Conn) http.RoundTripper{}
	next.TLSClientConfig.NextProtos = nil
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

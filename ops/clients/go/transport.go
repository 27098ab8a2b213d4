// The model of each connection: a copy of http.DefaultTransport that trusts the CA file as it is now.
// Go itself reads SSL_CERT_FILE once, and not on macOS or Windows.

package shardglass

import (
	"crypto/tls"
	"crypto/x509"
	"net/http"
	"os"
	"sync"
	"time"
)

var shared sharedTransport

type sharedTransport struct {
	sync.Mutex
	transport    *http.Transport
	base         *http.Transport // what it is a copy of
	baseTLS      *tls.Config
	roots        *x509.CertPool // nil until the CA file has been read
	caModifiedAt time.Time
}

// current leaves a program the CAs that it has set itself. It returns nil for a transport of another type.
func (s *sharedTransport) current() *http.Transport {
	base, isStandard := http.DefaultTransport.(*http.Transport)
	if !isStandard {
		return nil
	}
	modifiedAt := caModifiedAt()
	s.Lock()
	defer s.Unlock()
	hasNewRoots := !modifiedAt.Equal(s.caModifiedAt) && s.readRoots(modifiedAt)
	if hasNewRoots || s.base != base || s.baseTLS != base.TLSClientConfig {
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
	if next.TLSClientConfig == nil {
		next.TLSClientConfig = &tls.Config{}
	}
	if next.TLSClientConfig.RootCAs == nil {
		next.TLSClientConfig.RootCAs = roots
	}
	// Under HTTP/2, which a proxy may offer, closing a request would leave its silent connection open.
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

package health

import (
	"cmp"
	"crypto/sha256"
	"crypto/x509"
	"os"
	"path/filepath"
	"sync"
)

// authorities are the CAs that a check trusts. Package x509 reads the host's store only once in a process, and has no call that
// reads it again (golang.org/issue/41888). The zero value trusts what x509 has read. It is safe for concurrent use.
type authorities struct {
	mu     sync.Mutex        // guards all following fields
	pool   *x509.CertPool    // nil: that of x509
	digest [sha256.Size]byte // of the store as it was read last; parsing it takes far longer than reading
}

// current returns the value for [tls.Config].RootCAs.
func (a *authorities) current() *x509.CertPool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.pool
}

// refresh reads the host's store again, and returns the new value of current. That is the same pool if the store has not changed.
func (a *authorities) refresh() *x509.CertPool {
	a.mu.Lock()
	defer a.mu.Unlock()
	store := readStore()
	digest := sha256.Sum256(store)
	if digest == a.digest {
		return a.pool
	}
	a.digest = digest
	atStart, err := x509.SystemCertPool()
	if err != nil {
		atStart = x509.NewCertPool()
	}
	pool := atStart.Clone()
	pool.AppendCertsFromPEM(store)
	if !pool.Equal(cmp.Or(a.pool, atStart)) {
		a.pool = pool
	}
	return a.pool
}

// readStore returns the contents of all files in the host's store. SSL_CERT_FILE and SSL_CERT_DIR replace the places that
// distributions use, as they do for x509.
func readStore() (pem []byte) {
	files := pathsIn("SSL_CERT_FILE", "/etc/ssl/certs/ca-certificates.crt", "/etc/pki/tls/certs/ca-bundle.crt", "/etc/ssl/ca-bundle.pem", "/etc/ssl/cert.pem")
	for _, dir := range pathsIn("SSL_CERT_DIR", "/etc/ssl/certs", "/etc/pki/tls/certs") {
		entries, _ := os.ReadDir(dir) // a host has only some of these places
		for _, entry := range entries {
			files = append(files, filepath.Join(dir, entry.Name()))
		}
	}
	for _, file := range files {
		if text, err := os.ReadFile(file); err == nil {
			pem = append(append(pem, text...), '\n')
		}
	}
	return pem
}

// pathsIn returns the paths that an environment variable lists, or else the defaults.
func pathsIn(variable string, defaults ...string) []string {
	if list := os.Getenv(variable); list != "" {
		return filepath.SplitList(list)
	}
	return defaults
}

package health

import (
	"cmp"
	"crypto/sha256"
	"crypto/x509"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"time"
)

// storePause is how long a check leaves the host's store alone after a look that has found no new CA. A check whose server has an
// unknown CA fails several times a second, and a store has hundreds of files.
const storePause = 2 * time.Second

// authorities are the CAs that a check trusts. Package x509 reads the host's store only once in a process, and has no call that
// reads it again (golang.org/issue/41888). The zero value trusts what x509 has read. It is safe for concurrent use.
type authorities struct {
	mu       sync.Mutex        // guards all following fields
	pool     *x509.CertPool    // nil: that of x509
	digest   [sha256.Size]byte // what versionOf returned when the store was read last
	pauseEnd time.Time         // see storePause
}

// current returns the value for [tls.Config].RootCAs.
func (a *authorities) current() *x509.CertPool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.pool
}

// refresh looks for new CAs in the host's store, and returns the new value of current. That is the same pool if it has found none.
// It does not look during a storePause.
func (a *authorities) refresh() *x509.CertPool {
	a.mu.Lock()
	defer a.mu.Unlock()
	if time.Now().Before(a.pauseEnd) {
		return a.pool
	}
	before := a.pool
	a.read()
	if a.pool == before {
		a.pauseEnd = time.Now().Add(storePause)
	}
	return a.pool
}

// read replaces the pool if the files of the store have changed, and hold other CAs than the pool. The caller holds the mutex.
func (a *authorities) read() {
	files := storeFiles()
	digest := versionOf(files)
	if digest == a.digest {
		return
	}
	a.digest = digest
	atStart, err := x509.SystemCertPool()
	if err != nil {
		atStart = x509.NewCertPool()
	}
	pool := atStart.Clone()
	for _, file := range files {
		if pem, err := os.ReadFile(file); err == nil {
			pool.AppendCertsFromPEM(pem)
		}
	}
	if !pool.Equal(cmp.Or(a.pool, atStart)) {
		a.pool = pool
	}
}

// storeFiles returns the paths of the host's store, of which some may not exist. SSL_CERT_FILE and SSL_CERT_DIR replace the places that
// distributions use, as they do for x509.
func storeFiles() []string {
	files := pathsIn("SSL_CERT_FILE", "/etc/ssl/certs/ca-certificates.crt", "/etc/pki/tls/certs/ca-bundle.crt", "/etc/ssl/ca-bundle.pem", "/etc/ssl/cert.pem")
	for _, dir := range pathsIn("SSL_CERT_DIR", "/etc/ssl/certs", "/etc/pki/tls/certs") {
		entries, _ := os.ReadDir(dir) // a host has only some of these places
		for _, entry := range entries {
			files = append(files, filepath.Join(dir, entry.Name()))
		}
	}
	return files
}

// versionOf returns a value that changes when one of the files does. It reads none of them, because a check that keeps failing
// keeps calling it.
func versionOf(files []string) [sha256.Size]byte {
	var text []byte
	for _, file := range files {
		info, err := os.Stat(file)
		if err != nil {
			continue
		}
		changed := info.ModTime()
		if time.Since(changed).Abs() < time.Second { // the file system's clock is coarse, so the next write may get the same time
			changed = time.Now()
		}
		text = fmt.Appendln(text, file, info.Size(), info.Mode(), changed.UnixNano())
	}
	return sha256.Sum256(text)
}

// pathsIn returns the paths that an environment variable lists, or else the defaults.
func pathsIn(variable string, defaults ...string) []string {
	if list := os.Getenv(variable); list != "" {
		return filepath.SplitList(list)
	}
	return defaults
}

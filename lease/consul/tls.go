package consul

import (
	"crypto/tls"
	"sync/atomic"
	"time"

	"github.com/hashicorp/consul/api"
	"github.com/hashicorp/go-hclog"
	"golang.org/x/sync/singleflight"
)

const (
	// A certificate is due for renewal in the last twentieth of its life, or in the last two weeks if that is shorter. Vault's
	// agent renews a certificate after about 90% of its life, so a renewal that works is never overdue.
	dueShare  = 20
	dueAtMost = 14 * 24 * time.Hour

	// readCertificateTimeout is how long a report waits for the certificate's files, whose file system may hang.
	readCertificateTimeout = 100 * time.Millisecond
)

// Certificate describes a client certificate.
type Certificate struct {
	File      string    `json:"file"`
	NotBefore time.Time `json:"not_before"`
	NotAfter  time.Time `json:"not_after"`
}

// Due returns the time by which the certificate should have been replaced.
func (c *Certificate) Due() time.Time {
	return c.NotAfter.Add(-min(c.NotAfter.Sub(c.NotBefore)/dueShare, dueAtMost))
}

// Certificate returns the client certificate that the next connection will show. It returns nil if there is none, or if Consul
// has never asked for one. c may be nil.
func (c *Client) Certificate() *Certificate {
	if c == nil || c.certificate == nil || !c.certificate.asked.Load() {
		return nil
	}
	return c.certificate.describe()
}

// certificateFiles reads the client certificate again for every connection, because short-lived certificates are replaced while
// the process runs. It is safe for concurrent use.
type certificateFiles struct {
	cert, key string // empty if there is no certificate
	log       hclog.Logger

	asked   atomic.Bool                     // Consul has asked for a certificate
	last    atomic.Pointer[tls.Certificate] // the last certificate read, because the one from the start may have expired
	reading singleflight.Group
}

// clientTLS returns the TLS configuration of a client, and the source of its certificate.
func clientTLS(c api.TLSConfig, log hclog.Logger) (*tls.Config, *certificateFiles, error) {
	conf, err := api.SetupTLSConfig(&c)
	if err != nil {
		return nil, nil, err
	}
	files := &certificateFiles{cert: c.CertFile, key: c.KeyFile, log: log}
	if len(conf.Certificates) > 0 {
		files.last.Store(&conf.Certificates[0])
	}
	conf.GetClientCertificate = files.show
	return conf, files, nil
}

// show answers Consul's request for a certificate.
func (f *certificateFiles) show(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
	askedBefore := f.asked.Swap(true)
	if f.cert == "" {
		if !askedBefore {
			f.log.Error("Consul requires a client certificate and none is configured: set -client-cert and -client-key, or CONSUL_CLIENT_CERT and CONSUL_CLIENT_KEY")
		}
		return new(tls.Certificate), nil
	}
	if err := f.read(); err != nil { // the files may be half written
		f.log.Warn("could not read the client certificate, using the last one", "error", err)
	}
	return f.last.Load(), nil
}

// read loads the certificate from the files, and keeps it as the last certificate. After an error the previous certificate
// stays.
func (f *certificateFiles) read() error {
	cert, err := tls.LoadX509KeyPair(f.cert, f.key)
	if err == nil {
		f.last.Store(&cert)
	}
	return err
}

// describe returns the certificate that the next connection will show, or nil. It reads the files itself, because open
// connections can outlast several certificates. If the read hangs, describe leaves it running and uses the last certificate.
func (f *certificateFiles) describe() *Certificate {
	if f.last.Load() == nil {
		return nil
	}
	select {
	case <-f.reading.DoChan("", func() (any, error) { return nil, f.read() }): // after an error, the last certificate counts
	case <-time.After(readCertificateTimeout):
	}
	leaf := f.last.Load().Leaf
	return &Certificate{File: f.cert, NotBefore: leaf.NotBefore, NotAfter: leaf.NotAfter}
}

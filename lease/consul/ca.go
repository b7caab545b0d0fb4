package consul

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/http"
	"sync/atomic"

	"github.com/hashicorp/consul/api"
	"github.com/hashicorp/go-hclog"
)

// CheckCA returns an error if the CA's files cannot be read, so that [Flags.Connect] would fail.
func (f *Flags) CheckCA() error {
	_, err := readCA(f.config("", "").TLSConfig)
	return err
}

// readCA returns the CA's certificates. Nil stands for the system's certificates.
func readCA(c api.TLSConfig) (*x509.CertPool, error) {
	conf, err := api.SetupTLSConfig(&api.TLSConfig{CAFile: c.CAFile, CAPath: c.CAPath})
	if err != nil {
		return nil, fmt.Errorf("reading Consul's CA: %w", err)
	}
	return conf.RootCAs, nil
}

// caDialer reads the CA's files again for every connection. The files and Consul's certificate cannot be replaced at the same
// moment, so the previous CA counts until the new CA has verified Consul once. It is safe for concurrent use.
type caDialer struct {
	files     api.TLSConfig
	transport *http.Transport
	log       hclog.Logger
	previous  atomic.Pointer[x509.CertPool]
}

// followCA makes a transport use a caDialer.
func followCA(t *http.Transport, files api.TLSConfig, log hclog.Logger) {
	d := &caDialer{files: files, transport: t, log: log}
	d.previous.Store(t.TLSClientConfig.RootCAs)
	t.DialTLSContext = d.dial
}

func (d *caDialer) dial(ctx context.Context, network, addr string) (conn net.Conn, err error) {
	previous := d.previous.Load()
	current, unusable := readCA(d.files)
	if unusable == nil {
		conn, err = d.handshake(ctx, network, addr, current)
		if err == nil {
			d.previous.Store(current)
		}
		if !errors.As(err, new(*tls.CertificateVerificationError)) || current.Equal(previous) {
			return conn, err
		}
		unusable = err
	}
	conn, err = d.handshake(ctx, network, addr, previous)
	if err != nil {
		return nil, fmt.Errorf("%w; with the previous CA: %w", unusable, err)
	}
	d.log.Warn("the CA certificate does not verify Consul, using the previous one", "error", unusable)
	return conn, nil
}

// handshake connects as the transport would, but with these roots.
func (d *caDialer) handshake(ctx context.Context, network, addr string, roots *x509.CertPool) (net.Conn, error) {
	plain, err := d.transport.DialContext(ctx, network, addr)
	if err != nil {
		return nil, err
	}
	host, _, _ := net.SplitHostPort(addr) // the transport always passes host:port
	conf := d.transport.TLSClientConfig.Clone()
	conf.RootCAs = roots
	conf.ServerName = cmp.Or(conf.ServerName, host)
	ctx, cancel := context.WithTimeout(ctx, d.transport.TLSHandshakeTimeout)
	defer cancel()
	conn := tls.Client(plain, conf)
	if err := conn.HandshakeContext(ctx); err != nil {
		_ = plain.Close()
		return nil, err
	}
	return conn, nil
}

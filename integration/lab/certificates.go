package lab

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"math/big"
	"net"
	"os"
	"path/filepath"
	"time"
)

// Certificates are the files for mutual TLS on the loopback interface, and for the site www.example.com.
type Certificates struct {
	CA     string // the certificate that signed both others
	Server Certificate
	Client Certificate

	ca    *x509.Certificate
	caKey *ecdsa.PrivateKey
}

// Certificate is a certificate and its private key, as files.
type Certificate struct{ Cert, Key string }

// NewCertificates makes certificates that are valid for a day and writes them
// below dir.
func NewCertificates(dir string) (*Certificates, error) {
	c := &Certificates{
		CA:     filepath.Join(dir, "ca.pem"),
		Server: Certificate{filepath.Join(dir, "server.pem"), filepath.Join(dir, "server-key.pem")},
		Client: Certificate{filepath.Join(dir, "client.pem"), filepath.Join(dir, "client-key.pem")},
	}
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, err
	}
	ca := template("ca")
	ca.IsCA, ca.BasicConstraintsValid, ca.KeyUsage = true, true, x509.KeyUsageCertSign
	ca.IPAddresses, ca.DNSNames = nil, nil
	if err := sign(ca, ca, key, key, c.CA); err != nil {
		return nil, err
	}
	c.ca = ca
	c.caKey = key
	for _, leaf := range []Certificate{c.Server, c.Client} {
		if err := c.Issue(leaf, ca.NotAfter); err != nil {
			return nil, err
		}
	}
	return c, nil
}

// Issue writes a new key, and a certificate for it that has been valid for an hour, and expires at end.
func (c *Certificates) Issue(to Certificate, end time.Time) error {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return err
	}
	der, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return err
	}
	if err := writePEM(to.Key, "PRIVATE KEY", der); err != nil {
		return err
	}
	leaf := template(filepath.Base(to.Cert))
	leaf.NotAfter = end
	return sign(leaf, c.ca, key, c.caKey, to.Cert)
}

func template(name string) *x509.Certificate {
	now := time.Now()
	return &x509.Certificate{
		SerialNumber: big.NewInt(now.UnixNano()),
		Subject:      pkix.Name{CommonName: name},
		NotBefore:    now.Add(-time.Hour),
		NotAfter:     now.Add(24 * time.Hour),
		ExtKeyUsage:  []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
		IPAddresses:  []net.IP{net.IPv4(127, 0, 0, 1)},
		DNSNames:     []string{"www.example.com"},
	}
}

func sign(cert, ca *x509.Certificate, key, caKey *ecdsa.PrivateKey, path string) error {
	der, err := x509.CreateCertificate(rand.Reader, cert, ca, &key.PublicKey, caKey)
	if err != nil {
		return err
	}
	return writePEM(path, "CERTIFICATE", der)
}

func writePEM(path, kind string, der []byte) error {
	return os.WriteFile(path, pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}), 0o600)
}

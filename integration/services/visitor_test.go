package services

import (
	"fmt"
	"io"
	"net/http"
	"net/netip"
	"testing"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
)

// TestVisitorFollowsTheService ends the owner's web server, and then that of the next owner. Each time, a visitor gets the page
// from another host. The test has web servers of its own, because "make test" installs neither nginx nor curl.
func TestVisitorFollowsTheService(t *testing.T) {
	s := scene.New(t)
	servers := map[*lab.Host]*http.Server{}
	for _, h := range s.Servers {
		servers[h] = serveName(s, h)
	}
	startServices(s, scene.CheckWeb, scene.RequireWeb)
	owners := []*lab.Host{s.Servers[0]}
	s.Await(pageFrom(s, owners[0]))
	for i := range 2 {
		s.NoError(servers[owners[i]].Close())
		next := s.TakenOver(owners[i])
		s.Await(pageFrom(s, next))
		owners = append(owners, next)
	}
	s.Traffic.Seen(owners...)
	s.Running(s.Instances...)
}

// serveName starts a web server whose page is the name of its host.
func serveName(s *scene.Scene, h *lab.Host) *http.Server {
	s.T.Helper()
	listener, err := h.Listen("tcp", fmt.Sprint(":", scene.WebPort))
	s.NoError(err)
	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, h.Name) })}
	go func() { _ = server.Serve(listener) }() // ends with Close
	s.T.Cleanup(func() { _ = server.Close() })
	return server
}

// pageFrom is met when the client gets a host's page through the address.
func pageFrom(s *scene.Scene, h *lab.Host) scene.Condition {
	return scene.Expect("the page of "+h.Name+" through the address", func() error {
		_, page, err := s.HTTP.AskAt(s.Client, netip.AddrPortFrom(s.VIP, scene.WebPort).String(), "/")
		if err == nil && page != h.Name {
			err = fmt.Errorf("%q", page)
		}
		return err
	})
}
